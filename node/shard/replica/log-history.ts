/**
 * Reports where this node's log ends, and whether it is known to have reverted to an older state. A volume that was restored from
 * a snapshot has lost votes and entries. The file `restored` in the data directory marks that case.
 * An administrator or the node creates it. The node removes it when it has made up for both losses.
 */

import { join } from "node:path";
import type { Logger } from "../../base/log.ts";
import type { Binlog } from "../../binlog/binlog.ts";
import type { FileSystem } from "../../binlog/file-system.ts";
import type { LogPlace } from "../../binlog/local-record.ts";

const NAME = "restored";

/** What a restored volume has lost: the votes in consistent tables, and the entries of all other tables. */
export type RestoreLoss = "votes" | "entries";

export class LogHistory {
  readonly #log: Binlog;
  readonly #files: FileSystem;
  readonly #directory: string;
  #losses: ReadonlySet<RestoreLoss>;

  constructor(log: Binlog, files: FileSystem, directory: string) {
    this.#log = log;
    this.#files = files;
    this.#directory = directory;
    this.#losses = new Set(files.list(directory).includes(NAME) ? (["votes", "entries"] as const) : []);
    // Make the `restored` file durable, because an administrator may have created it with a plain `touch`.
    // If a power cut removed the file, the node would vote in elections although it has forgotten its earlier votes.
    if (this.isRestored) files.syncDirectory(directory);
  }

  /** The end of the binlog as recovery found it when this process started. */
  get recovered(): LogPlace {
    return this.#log.recovered.end;
  }

  get durable(): LogPlace {
    return this.#log.syncer.durable;
  }

  get isRestored(): boolean {
    return this.#losses.size > 0;
  }

  /** Records whether a loss still matters. The file `restored` exists while one does. A failure of the disk is only logged. */
  setLoss(loss: RestoreLoss, isOpen: boolean, logger: Logger): void {
    const losses = this.#losses[isOpen ? "union" : "difference"](new Set([loss]));
    const isRestored = losses.size > 0;
    const path = join(this.#directory, NAME);
    try {
      if (isRestored !== this.isRestored) {
        if (isRestored) this.#files.open(path, "create").close();
        else this.#files.remove(path);
        this.#files.syncDirectory(this.#directory);
      }
      this.#losses = losses;
    } catch (error) {
      logger.error({ error }, "the file 'restored' in the data directory could not be made or removed");
    }
  }
}
