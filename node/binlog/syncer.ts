/**
 * Syncs the log according to the node's fsync policy, and tracks up to which position it is synced (`durable`).
 * - `always`: each turn is synced before its replies are sent. That blocks the main thread, unless `doRepliesWait` is set.
 * - `everysec`: the log is synced once a second, off the main thread. If a slow sync leaves a write unsynced for two seconds,
 *   the next turn waits for the disk. So a power failure loses at most two seconds of writes.
 *   Redis has a similar rule (redis.io/docs/latest/operate/oss_and_stack/management/persistence).
 * - `no`: the log is synced only when the database needs it.
 *
 * Invariants
 * 1. `durable` never decreases, and never passes the end of what was written. All segments before it are synced too.
 * 2. After a sync, a record of the sync is written to the log before `durable` advances. Only entries before `durable` are
 *    acknowledged as synced. So if such an entry is later damaged, recovery reports corruption instead of truncating the log.
 *
 * A failed sync ends the process through `fatal`. Retrying is unsafe: the kernel may have dropped the dirty pages, and a later
 * sync would then succeed without them.
 */

import { assert } from "../base/assert.ts";
import type { Clock, Timer } from "../base/clock.ts";
import { messageOf, OperatingError } from "../base/errors.ts";
import type { LogFile } from "./file-system.ts";
import { isBehind, type LogPlace } from "./local-record.ts";

export type FsyncPolicy = "always" | "everysec" | "no";

const SYNC_EVERY_MS = 1000;
/** With the policy `everysec`: once a write has been unsynced for this long, a turn that writes blocks on an fsync of its own. */
export const LATE_SYNC_MS = 2000;

export interface SyncerDeps {
  readonly clock: Clock;
  /**
   * Called when an fsync fails. It must end the process, because the log can no longer be trusted.
   * Tests may throw or record instead.
   */
  readonly fatal: (error: OperatingError) => void;
}

interface DirtyFile {
  readonly segment: number;
  readonly path: string;
  readonly file: LogFile;
  /** The directory of a new file. It must be synced once, so that the file's name survives a power failure. Undefined after that. */
  directory: Pick<LogFile, "sync" | "syncNow"> | undefined;
  writtenBytes: number;
}

export class LogSyncer {
  policy: FsyncPolicy;
  /** Whether, with `always`, each reply waits for `syncForReply` by itself. The timer then syncs only what no reply depends on. */
  doRepliesWait = false;
  /**
   * Writes a record that says that the log is synced up to `place`. `LogWriter` sets this callback.
   * It returns false and writes nothing while the current turn has unwritten records. `publish` retries at the end of that turn.
   */
  recordDurable: (place: LogPlace) => boolean = () => true;
  /** Called after each sync that a reply has waited for. `LogWriter` sets this callback. */
  onAwaitedSync: () => void = () => {};
  readonly #deps: SyncerDeps;
  /** Files with bytes that may not be durable, oldest first; the last one is being written. */
  readonly #dirty: DirtyFile[] = [];
  #synced: LogPlace;
  #durable: LogPlace;
  /** Exists while someone waits for `#durable` to reach `#synced`. */
  #published: PromiseWithResolvers<void> | undefined;
  #inFlight: Promise<void> | undefined;
  #startedMs = 0;
  /** When the oldest write was made that the running sync covers, and the oldest that no sync covers. Infinity if there is none. */
  #coveredSinceMs = Number.POSITIVE_INFINITY;
  #uncoveredSinceMs = Number.POSITIVE_INFINITY;
  #timer: Timer | undefined;
  #isAwaited = false;
  #isStopped = false;
  #failure: OperatingError | undefined;
  /** How many times a turn has blocked on an fsync because a write was unsynced for LATE_SYNC_MS. */
  lateSyncCount = 0;

  constructor(policy: FsyncPolicy, durable: LogPlace, deps: SyncerDeps) {
    this.policy = policy;
    this.#synced = durable;
    this.#durable = durable;
    this.#deps = deps;
  }

  /** The position up to which the log is synced, and so survives a power failure. */
  get durable(): LogPlace {
    return this.#durable;
  }

  /**
   * The log position at the end of the last written turn. This is how far a sync must reach.
   * It excludes a "durable" record written after that turn. Otherwise each sync would add a record that needs another sync.
   */
  get written(): LogPlace {
    const last = this.#dirty.at(-1);
    return last ? { segment: last.segment, offset: last.writtenBytes } : this.#synced;
  }

  /** Registers the file of a new segment, to which the log is written from now on. Earlier files are closed once they are synced. */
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
      if (this.doRepliesWait) this.#schedule();
      else this.syncNow();
    } else if (this.policy === "everysec") {
      if (this.#uncoveredSinceMs === Number.POSITIVE_INFINITY) this.#uncoveredSinceMs = this.#deps.clock.monotonicMs();
      const oldestMs = Math.min(this.#coveredSinceMs, this.#uncoveredSinceMs);
      if (this.#inFlight && this.#deps.clock.monotonicMs() - oldestMs > LATE_SYNC_MS) this.syncLate();
      else this.#schedule();
    }
    this.publish();
  }

  /**
   * Logs the last completed fsync, advances `durable` to its position, and wakes the callers of `sync`.
   * Does nothing while the current turn has unwritten records. `afterWrite` then calls it again.
   */
  publish(): void {
    if (this.#durable === this.#synced || !(this.#isStopped || this.recordDurable(this.#synced))) return;
    this.#durable = this.#synced;
    this.#published?.resolve();
    this.#published = undefined;
  }

  /** Like `syncNow`, because a sync in the background has taken LATE_SYNC_MS. */
  syncLate(): void {
    this.lateSyncCount++;
    this.syncNow();
  }

  /** Makes all that was written durable, on this thread. @throws OperatingError BinlogSyncFailed. */
  syncNow(): void {
    if (this.#failure) throw this.#failure;
    const written = this.written;
    this.#coveredSinceMs = Number.POSITIVE_INFINITY;
    this.#uncoveredSinceMs = Number.POSITIVE_INFINITY;
    if (!isBehind(written, this.#synced)) return;
    this.#syncFilesNow();
    this.#settle(written);
  }

  /**
   * Syncs everything written so far, on another thread.
   * If the current turn has unwritten records when the fsync returns, the promise resolves only at the end of that turn.
   * @throws OperatingError BinlogSyncFailed. The `fatal` callback gets the error first.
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

  /** Like `sync`, for a caller that holds back a reply or an acknowledgement. Many such syncs make the log prepare for more. */
  syncForReply(): Promise<void> {
    this.#isAwaited = true;
    return this.sync();
  }

  /** Stops the timer, syncs all and closes the files. */
  async stop(): Promise<void> {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#timer?.cancel();
    await this.#inFlight;
    if (!this.#failure) {
      this.syncNow();
      // Append the record that logs the sync above. Then sync that record too, because no further sync will follow.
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
    this.#coveredSinceMs = this.#uncoveredSinceMs;
    this.#uncoveredSinceMs = Number.POSITIVE_INFINITY;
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
    if (this.#isAwaited || this.policy === "always") this.onAwaitedSync();
    this.#isAwaited = false;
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
