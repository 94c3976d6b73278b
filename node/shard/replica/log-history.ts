/**
 * How far this node's log has come, and whether it is known to have gone back. A volume that was restored from a snapshot has
 * forgotten promises and entries. The file `restored` in the data directory says so. An administrator makes it, or the node does.
 */

import { join } from "node:path";
import type { Binlog } from "../../binlog/binlog.ts";
import type { FileSystem } from "../../binlog/file-system.ts";
import type { LogPlace } from "../../binlog/local-record.ts";

const NAME = "restored";

export class LogHistory {
  readonly #log: Binlog;
  readonly #files: FileSystem;
  readonly #directory: string;
  #isMarked: boolean;

  constructor(log: Binlog, files: FileSystem, directory: string) {
    this.#log = log;
    this.#files = files;
    this.#directory = directory;
    this.#isMarked = files.list(directory).includes(NAME);
    // `touch` does not sync, and a node that lost the file to a power cut would vote again.
    if (this.#isMarked) files.syncDirectory(directory);
  }

  /** Where the log ended at this start. */
  get recovered(): LogPlace {
    return this.#log.recovered.end;
  }

  get durable(): LogPlace {
    return this.#log.syncer.durable;
  }

  get isRestored(): boolean {
    return this.#isMarked;
  }

  /** Durable when it returns. @throws what the file system does. */
  setRestored(isRestored: boolean): void {
    if (isRestored === this.#isMarked) return;
    const path = join(this.#directory, NAME);
    if (isRestored) this.#files.open(path, "create").close();
    else this.#files.remove(path);
    this.#isMarked = isRestored;
    this.#files.syncDirectory(this.#directory);
  }
}
