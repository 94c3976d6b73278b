/** Turns the codes of base/activity.ts back into the names that `GET /pulse` reports. */

import { activityCodeOf, type CurrentActivity, REPLAY_CODE } from "../base/activity.ts";
import { assert } from "../base/assert.ts";
import type { RunningCommand } from "../meta/reports/node-busy.ts";

export class ActivityNames {
  readonly #names = new Map<number, string>();

  /** @param commands The names of all data commands in lower case. A subcommand follows a `|`, as in `xinfo|stream`. */
  constructor(commands: readonly string[]) {
    for (const name of [...commands, "exec"]) {
      const code = activityCodeOf(name);
      assert(code !== REPLAY_CODE && !this.#names.has(code), "no two commands have the same activity code");
      this.#names.set(code, name.toUpperCase().replace("|", " "));
    }
  }

  describe({ table, callCode, innerCode }: CurrentActivity): RunningCommand {
    const call = this.#names.get(callCode);
    const command = this.#names.get(innerCode) ?? call;
    return {
      table,
      ...(command !== undefined && { command }),
      ...(call !== undefined && call !== command && { within: call }),
      ...(callCode === REPLAY_CODE && { isReplay: true }),
    };
  }
}
