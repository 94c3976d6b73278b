/**
 * What a script has done, so that it can be done again without the script: its writes and other effects, and at its end
 * its reply. With the same data, time and seed the writes have the same results.
 */

import type { Argv } from "../base/argv.ts";
import type { CommandRunner, DataCommand } from "../commands/command.ts";
import { ReplyWriter } from "../resp/reply.ts";
import { refusal } from "./limits.ts";
import { readReplyValue } from "./reply-values.ts";

type Deed = { readonly command: DataCommand; readonly argv: Argv } | (() => void);

let ignored: ReplyWriter | undefined;

export class Journal {
  reply: Buffer = Buffer.alloc(0);
  readonly #deeds: Deed[] = [];

  add(deed: Deed): void {
    this.#deeds.push(deed);
  }

  /** @throws what `run.call` throws, and a refusal where the disk has filled meanwhile. */
  repeat(run: CommandRunner): void {
    ignored ??= new ReplyWriter({ isLimited: false });
    for (const deed of this.#deeds) {
      if (typeof deed === "function") {
        run.afterCommit(deed);
        continue;
      }
      ignored.clear();
      if (!run.call(deed.command, deed.argv, ignored))
        throw refusal("TRYAGAIN the table's slots were spread while the script ran");
      if (isRefusedForRoom(ignored)) throw refusal(String(readReplyValue(ignored.buf)));
    }
    ignored.clear();
  }
}

/** Whether the only reply in the writer begins with `-OOM`: the command was not executed. */
export function isRefusedForRoom({ buf }: ReplyWriter): boolean {
  return buf[0] === 45 && buf.toString("latin1", 1, 5) === "OOM ";
}
