/**
 * Reports where this node's log ends, and whether it is known to have reverted to an older state. A volume that was restored from
 * a snapshot has lost votes and entries. The file `restored` in the data directory marks that case.
 * An administrator or the node creates it.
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
    // Make the `restored` file durable, because an administrator may have created it with a plain `touch`.
    // If a power cut removed the file, the node would vote in elections although it has forgotten its earlier votes.
    if (this.#isMarked) files.syncDirectory(directory);
  }

  /** The end of the binlog as recovery found it when this process started. */
  get recovered(): LogPlace {
    return this.#log.recovered.end;
  }

  get durable(): LogPlace {
    return this.#log.syncer.durable;
  }

  get isRestored(): boolean {
    return this.#isMarked;
  }

  /** Durably creates or removes the file `restored`. @throws the file system's errors. */
  setRestored(isRestored: boolean): void {
    if (isRestored === this.#isMarked) return;
    const path = join(this.#directory, NAME);
    if (isRestored) this.#files.open(path, "create").close();
    else this.#files.remove(path);
    this.#isMarked = isRestored;
    this.#files.syncDirectory(this.#directory);
  }
}
