/**
 * Syncs the log according to the node's fsync policy, and tracks how much of the log is durable.
 * - `always`: each turn is synced before its replies are sent.
 * - `everysec`: the log is synced once a second, off the main thread. If a sync takes over two seconds, the next turn waits for
 *   the disk. So a power failure loses at most about two seconds. This is Redis's rule
 *   (redis.io/docs/latest/operate/oss_and_stack/management/persistence).
 * - `no`: the log is synced only when the database needs it.
 * Invariants
 * 1. `durable` never passes the written end of the log, never goes back, and covers all older segments.
 * 2. `durable` advances only after the log has recorded the sync. Every acknowledgement is derived from `durable`, so recovery
 *    never mistakes damage to acknowledged records for a torn write.
 * A failed sync ends the process through `fatal`. The kernel may have dropped the dirty pages, so a later successful sync proves
 * nothing.
 */

import { assert } from "../base/assert.ts";
import type { Clock, Timer } from "../base/clock.ts";
import { messageOf, OperatingError } from "../base/errors.ts";
import type { LogFile } from "./file-system.ts";
import { isBehind, type LogPlace } from "./local-record.ts";

export type FsyncPolicy = "always" | "everysec" | "no";

const SYNC_EVERY_MS = 1000;
/** How long a background sync may take before the turn waits for the disk. */
const LATE_SYNC_MS = 2000;

export interface SyncerDeps {
  readonly clock: Clock;
  /** Ends the process; in tests it may throw or record. Never returns to normal work. */
  readonly fatal: (error: OperatingError) => void;
}

interface DirtyFile {
  readonly segment: number;
  readonly path: string;
  readonly file: LogFile;
  /** The file's directory, until the file's entry in it is durable. */
  directory: Pick<LogFile, "sync" | "syncNow"> | undefined;
  writtenBytes: number;
}

export class LogSyncer {
  policy: FsyncPolicy;
  /**
   * Writes a record that says that the log is durable up to `place`. Returns false, without writing, while a turn is open.
   * The end of that turn then calls `publish`.
   */
  recordDurable: (place: LogPlace) => boolean = () => true;
  readonly #deps: SyncerDeps;
  /** Files with bytes that may not be durable, oldest first; the last one is being written. */
  readonly #dirty: DirtyFile[] = [];
  #synced: LogPlace;
  #durable: LogPlace;
  /** Exists while someone waits for `#durable` to reach `#synced`. */
  #published: PromiseWithResolvers<void> | undefined;
  #inFlight: Promise<void> | undefined;
  #startedMs = 0;
  #timer: Timer | undefined;
  #isStopped = false;
  #failure: OperatingError | undefined;
  /** Syncs that a turn had to wait for because the background one was late. */
  lateSyncCount = 0;

  constructor(policy: FsyncPolicy, durable: LogPlace, deps: SyncerDeps) {
    this.policy = policy;
    this.#synced = durable;
    this.#durable = durable;
    this.#deps = deps;
  }

  /** Everything before this place survives a power failure. */
  get durable(): LogPlace {
    return this.#durable;
  }

  /**
   * The place at which the last written turn ends. A durable record after that turn is excluded, because it needs no sync of its
   * own.
   */
  get written(): LogPlace {
    const last = this.#dirty.at(-1);
    return last ? { segment: last.segment, offset: last.writtenBytes } : this.#synced;
  }

  /** From now on the log is written to `file`. Files before it are closed when they are durable. */
  startFile(segment: number, path: string, target: Pick<DirtyFile, "file" | "directory">): void {
    this.#dirty.push({ segment, path, writtenBytes: 0, ...target });
  }

  /**
   * Applies the fsync policy after a turn has been written. `sizeBytes` is the new size of the current file.
   * @throws OperatingError BinlogSyncFailed if this or any earlier sync has failed. No write may be acknowledged after that.
   */
  afterWrite(sizeBytes: number): void {
    if (this.#failure) throw this.#failure;
    const current = this.#dirty.at(-1);
    assert(current !== undefined, "a log file is open");
    current.writtenBytes = sizeBytes;
    if (this.policy === "always") {
      this.syncNow();
    } else if (this.policy === "everysec") {
      if (this.#inFlight && this.#deps.clock.monotonicMs() - this.#startedMs > LATE_SYNC_MS) {
        this.lateSyncCount++;
        this.syncNow();
      } else this.#schedule();
    }
    this.publish();
  }

  /** Advances `durable` to what was synced, unless a turn is open. */
  publish(): void {
    if (this.#durable === this.#synced || !(this.#isStopped || this.recordDurable(this.#synced))) return;
    this.#durable = this.#synced;
    this.#published?.resolve();
    this.#published = undefined;
  }

  /** Makes all that was written durable, on this thread. @throws OperatingError BinlogSyncFailed. */
  syncNow(): void {
    if (this.#failure) throw this.#failure;
    const written = this.written;
    if (!isBehind(written, this.#synced)) return;
    this.#syncFilesNow();
    this.#settle(written);
  }

  /**
   * Makes everything written so far durable, on another thread. If a turn is open when the fsync returns, the promise resolves
   * only at the end of that turn.
   * @throws OperatingError BinlogSyncFailed, after `fatal` was called with it.
   */
  async sync(): Promise<void> {
    const wanted = this.written;
    while (isBehind(wanted, this.#durable)) {
      if (this.#failure) throw this.#failure;
      if (isBehind(wanted, this.#synced)) {
        this.#inFlight ??= this.#syncFiles();
        await this.#inFlight;
      } else {
        this.#published ??= Promise.withResolvers();
        await this.#published.promise;
      }
    }
  }

  /** Stops the timer, syncs all and closes the files. */
  async stop(): Promise<void> {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#timer?.cancel();
    await this.#inFlight;
    if (!this.#failure) {
      this.syncNow();
      // Sync once more, because no later sync would persist the final durable record.
      if (this.recordDurable(this.#synced)) this.#syncFilesNow();
    }
    this.publish();
    for (const dirty of this.#dirty) dirty.file.close();
    this.#dirty.length = 0;
  }

  #schedule(): void {
    if (this.#timer || this.#isStopped) return;
    const waitMs = Math.max(0, this.#startedMs + SYNC_EVERY_MS - this.#deps.clock.monotonicMs());
    this.#timer = this.#deps.clock.after(waitMs, () => {
      this.#timer = undefined;
      if (this.#isStopped) return;
      // A failed sync has already been passed to `fatal`.
      this.sync().catch(() => undefined);
    });
  }

  #syncFilesNow(): void {
    try {
      for (const dirty of this.#dirty) {
        dirty.file.syncNow();
        dirty.directory?.syncNow();
        dirty.directory = undefined;
      }
    } catch (thrown) {
      throw this.#fail(thrown);
    }
  }

  async #syncFiles(): Promise<void> {
    const written = this.written;
    this.#startedMs = this.#deps.clock.monotonicMs();
    try {
      for (const dirty of this.#dirty.slice()) {
        await dirty.file.sync();
        if (dirty.directory) await dirty.directory.sync();
        dirty.directory = undefined;
      }
    } catch (thrown) {
      this.#fail(thrown);
      return;
    } finally {
      this.#inFlight = undefined;
    }
    this.#settle(written);
  }

  #settle(written: LogPlace): void {
    if (!isBehind(written, this.#synced)) return;
    this.#synced = written;
    this.publish();
    // Close the files of older segments. While a background sync may be using them, leave them to a later call.
    while (!this.#inFlight && this.#dirty.length > 1 && (this.#dirty[0] as DirtyFile).segment < written.segment) {
      (this.#dirty.shift() as DirtyFile).file.close();
    }
  }

  #fail(cause: unknown): OperatingError {
    const path = this.#dirty.at(-1)?.path ?? "the log";
    this.#failure = new OperatingError(
      "BinlogSyncFailed",
      `${path}: fsync failed: ${messageOf(cause)}; the node stops, because acknowledged writes may not be on disk`,
      { data: { path }, cause },
    );
    this.#deps.fatal(this.#failure);
    return this.#failure;
  }
}
