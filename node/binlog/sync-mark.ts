/**
 * The file `sync-mark`, from which a starting node learns whether its log may have lost unsynced entries.
 *
 *   mark = state, padded with spaces to 127 bytes, "\n"
 *   state = "synced"     every acknowledged entry is on disk: a clean stop, or `fsync: always`
 *         | "suspect"    the node is running with unsynced entries, or its replicas have not caught up since it lost some
 *
 * A mere kill of the process also leaves "suspect", because the node cannot know whether its volume was detached meanwhile.
 * Any other content counts as "suspect" too, such as the "unsynced" and boot id that releases up to 0.7.0 wrote.
 *
 * The file is overwritten in place, so that it can be updated on a full disk. An unreadable file counts as "suspect".
 * A missing file does not, because it means that the directory is new or comes from an earlier release.
 *
 * Invariant: the node replaces the state "synced" before it acknowledges any unsynced entry.
 * So a failed sync of the file stops the node. The next process writes the file again, even if its state seems right.
 */

import { join } from "node:path";
import { codeOf, messageOf, OperatingError } from "../base/errors.ts";
import type { Logger } from "../base/log.ts";
import type { FileSystem, LogFile } from "./file-system.ts";
import type { SyncerDeps } from "./syncer.ts";

const NAME = "sync-mark";
const SIZE_BYTES = 128;

export interface SyncMarkDeps extends Pick<SyncerDeps, "fatal"> {
  readonly files: FileSystem;
  readonly logger: Logger;
}

export class SyncMark {
  readonly #directory: string;
  readonly #files: FileSystem;
  readonly #logger: Logger;
  readonly #fatal: SyncMarkDeps["fatal"];
  /** The state that is stored in the file. Undefined if there is no file. */
  #stored: string | undefined;
  #isSuspect: boolean;
  #isSynced = false;
  #isIncomplete = false;
  /** Whether this process has synced `#stored`. The previous one may have been killed before it did. */
  #isDurable = false;

  /** Reads the `sync-mark` file. The file is not written until `setSynced` is called. */
  constructor(directory: string, deps: SyncMarkDeps) {
    this.#directory = directory;
    this.#files = deps.files;
    this.#logger = deps.logger;
    this.#fatal = deps.fatal;
    this.#stored = this.#read();
    this.#isSuspect = this.#stored !== undefined && this.#stored !== "synced";
  }

  /** Whether the log may lack entries that this node has acknowledged. */
  get isSuspect(): boolean {
    return this.#isSuspect;
  }

  /** Updates the `sync-mark` file. Pass true only if all acknowledged entries are on disk, and that will hold until the next call. */
  setSynced(isSynced: boolean): void {
    this.#isSynced = isSynced;
    this.#store();
  }

  /**
   * Keeps the state "suspect" in the file for as long as `isIncomplete` is true.
   * Use this when the node knows only in memory that its replicas may lack entries,
   * so that it still distrusts them after a restart.
   */
  setIncomplete(isIncomplete: boolean): void {
    if (isIncomplete === this.#isIncomplete) return;
    this.#isIncomplete = isIncomplete;
    this.#store();
  }

  /** Call this once the replicas have fetched all entries that the log had lost. */
  clearSuspicion(): void {
    this.#isSuspect = false;
    this.#store();
  }

  #read(): string | undefined {
    let file: LogFile | undefined;
    try {
      file = this.#files.open(join(this.#directory, NAME), "read");
      const bytes = Buffer.alloc(SIZE_BYTES);
      return bytes.toString("latin1", 0, file.read(bytes, 0)).trim();
    } catch (error) {
      return codeOf(error) === "ENOENT" ? undefined : "";
    } finally {
      file?.close();
    }
  }

  #store(): void {
    const state = this.#isSynced && !this.#isSuspect && !this.#isIncomplete ? "synced" : "suspect";
    if (state === this.#stored && this.#isDurable) return;
    const path = join(this.#directory, NAME);
    const isNew = this.#stored === undefined;
    this.#isDurable = false;
    let file: LogFile | undefined;
    try {
      file = this.#files.open(path, isNew ? "create" : "write");
      this.#stored = "";
      this.#write(file, state);
      if (isNew) this.#files.syncDirectory(this.#directory);
      this.#stored = state;
      this.#isDurable = true;
    } catch (error) {
      this.#logger.warn({ path, reason: messageOf(error) }, "could not record whether the log is synced");
    } finally {
      file?.close();
    }
  }

  #write(file: LogFile, state: string): void {
    try {
      file.write(Buffer.from(`${state.padEnd(SIZE_BYTES - 1)}\n`, "latin1"), { start: 0, end: SIZE_BYTES }, 0);
    } catch (error) {
      // The overwrite can fail on a full copy-on-write file system. Leaving the old state in the file would be unsafe.
      // So empty the file, which the next start reads as "suspect".
      file.truncate(0);
      throw error;
    } finally {
      this.#sync(file);
    }
  }

  #sync(file: LogFile): void {
    try {
      file.syncNow();
    } catch (cause) {
      const path = join(this.#directory, NAME);
      const text = `${path}: fsync failed: ${messageOf(cause)}; the node stops, because a power cut could go unnoticed`;
      this.#fatal(new OperatingError("BinlogSyncFailed", text, { data: { path }, cause }));
      throw cause;
    }
  }
}
