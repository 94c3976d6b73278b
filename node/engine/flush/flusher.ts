/**
 * Decides when the dirty records of slots are written to the database, and slows writers down while that lags.
 * A flush freezes a slot's dirty entries, so that later changes belong to the next flush (flush-queue.ts).
 * A job then writes the frozen sets of several slots (job-writer.ts), under the store's lock (store-lock.ts).
 *
 *   idle → scheduled → running → idle        `scheduled` when too much is dirty. A tick starts a run from either state
 *   any → stopped                            only requested flushes run from then on
 *
 * Invariants
 * 1. There is one background run at a time. It yields the lock after any job that fails, and to any work that waits.
 * 2. A full disk loses nothing. The unwritten entries become dirty again, and the database is reopened once there is room
 *    (store-recovery.ts).
 * 3. A requested flush resolves only if the database has all changes from before the request (requested-flush.ts).
 */

import { assert, unreachable } from "../../base/assert.ts";
import { type Clock, every, nextTurn, type Timer } from "../../base/clock.ts";
import { OperatingError } from "../../base/errors.ts";
import type { SlotSpace } from "../slot-space.ts";
import { type FlusherOptions, FlushPolicy } from "./flush-policy.ts";
import { FlushQueue, type FlushQueueDeps } from "./flush-queue.ts";
import { JobWriter, type JobWriterDeps } from "./job-writer.ts";
import { flushOnRequest } from "./requested-flush.ts";
import { SaveTime } from "./save-time.ts";

export interface FlusherDeps extends FlushQueueDeps, JobWriterDeps {
  readonly clock: Clock;
}

/** The most batches that a replay waits for between two of its time slices. */
const RELIEF_BATCHES = 4;

type FlusherState = "idle" | "scheduled" | "running" | "stopped";

export class Flusher {
  /** Tracks the time up to which all writes are in the database. */
  readonly saveTime: SaveTime;
  readonly #options: FlusherOptions;
  readonly #deps: FlusherDeps;
  readonly #policy: FlushPolicy;
  readonly #queue: FlushQueue;
  readonly #writer: JobWriter;
  #timer: Timer | undefined;
  #state: FlusherState = "idle";

  constructor(options: FlusherOptions, deps: FlusherDeps) {
    const { dirty } = deps.cache;
    this.#options = options;
    this.#deps = deps;
    this.#policy = new FlushPolicy(options, dirty);
    this.#queue = new FlushQueue(this.#policy, deps);
    this.#writer = new JobWriter(options, this.#policy, deps);
    dirty.onLimit = () => this.#schedule();
    dirty.tickMs = deps.clock.wallMs();
    this.saveTime = new SaveTime(dirty.tickMs);
  }

  get flushCount(): number {
    return this.#writer.flushCount;
  }

  get flushedBytes(): number {
    return this.#writer.flushedBytes;
  }

  start(): void {
    assert(this.#timer === undefined, "a flusher is started once");
    this.#timer = every(this.#deps.clock, this.#options.tickMs, () => this.#tick());
  }

  /** Stops after the current job. Dirty data is not flushed. */
  async stop(): Promise<void> {
    this.#state = "stopped";
    this.#timer?.cancel();
    await this.#deps.lock.settled();
  }

  /**
   * Closes and reopens the database between two flush jobs, so that new options take effect.
   * All open iterators and StorePins become invalid.
   */
  async reopenStore(): Promise<void> {
    const { lock, recovery } = this.#deps;
    await lock
      .hold(async () => {
        if (recovery.condition === "writable" && this.#state !== "stopped") await recovery.reopen();
      })
      .catch((error: unknown) => recovery.fail(error));
  }

  /** Sets the dirty limit to a share of `dirtyLimitBytes`. The share is below 1 while the cache is shrunk. */
  scaleDirtyLimit(share: number): void {
    const { dirty } = this.#deps.cache;
    this.#policy.scaleLimit(share);
    if (share < 1 && dirty.sizeBytes > dirty.limitBytes) this.#schedule();
  }

  /** Returns how long a write should be delayed, so that the flusher can catch up. */
  writeDelayMs(): number {
    const { jobKind } = this.#writer;
    return this.#policy.writeDelayMs(jobKind === "bulk", this.#state === "scheduled" || jobKind !== undefined);
  }

  /**
   * Throttles a log replay, which can apply entries faster than they are flushed. The result depends on the node's dirty data:
   * - Up to half of the dirty limit, it is undefined, and the replay need not wait.
   * - Above half, it is a promise that waits for the current batch.
   * - At the limit, the promise waits for up to RELIEF_BATCHES batches.
   *
   * The wait must be bounded, because client writes may keep the node at its limit.
   * An endless wait on a follower would prevent the removal of old log entries. On a new leader, it would block clients.
   * The promise does not wait while a full disk or `ceilingOf` blocks all batches,
   * because the flusher may be waiting for the replay.
   */
  relief(): Promise<void> | undefined {
    return this.writeDelayMs() === 0 ? undefined : this.#awaitBatches();
  }

  /** Whether the dirty data is at its limit and no batch is reducing it, as on a full disk. `relief` does not wait then. */
  get isStuck(): boolean {
    return this.#policy.load >= 1 && (this.#deps.recovery.isFull || !this.#isBusy);
  }

  /**
   * Flushes all current changes of the slot. In a consistent or synchronous table, it first waits until they are committed.
   * After a rollback, it waits until the slot has replayed its log.
   * @throws OperatingError NotCommitted if such a wait times out, and the errors of `flushOnRequest`.
   */
  async flush(space: SlotSpace): Promise<void> {
    this.#requireFlushed(await this.#request([space]));
  }

  /** Like `flush`, for all slots. It advances the last-save time. */
  async flushAll(): Promise<void> {
    const nowMs = this.#deps.clock.wallMs();
    this.#requireFlushed(await this.#request(this.#listUnflushed()));
    this.saveTime.note(nowMs);
  }

  /** Flushes what a stopped node can flush without waiting. The other entries remain only in the log. */
  async flushRest(): Promise<void> {
    assert(this.#state === "stopped", "the last flush follows the stop");
    await this.#request(this.#listUnflushed());
  }

  /** See `FlushQueue.noteRollback`. */
  noteRollback(space: SlotSpace, replayIndex: number): void {
    assert(this.#writer.jobKind === undefined, "no slot is rolled back during a flush job");
    this.#queue.noteRollback(space, replayIndex);
  }

  get #isBusy(): boolean {
    return this.#state === "scheduled" || this.#state === "running";
  }

  /** Includes the slots of the running job, because its batch may fail. */
  #listUnflushed(): SlotSpace[] {
    return [...this.#writer.list(), ...this.#queue.list()];
  }

  #request(spaces: readonly SlotSpace[]): Promise<SlotSpace[]> {
    const isStopped = () => this.#state === "stopped";
    return flushOnRequest(spaces, { ...this.#deps, queue: this.#queue, writer: this.#writer, isStopped });
  }

  #requireFlushed([left]: readonly SlotSpace[]): void {
    if (left === undefined) return;
    throw new OperatingError(
      "NotCommitted",
      this.#queue.isReplaying(left)
        ? "a slot is still replaying its log after a rollback: try again"
        : "the slot's other replicas have not confirmed its last writes",
    );
  }

  async #awaitBatches(): Promise<void> {
    for (let count = 0; count < RELIEF_BATCHES; count++) {
      // Wait one turn, so that a flush that is due has started.
      await nextTurn();
      await this.#writer.batchEnd;
      if (this.#policy.load < 1 || !this.#isBusy) return;
    }
  }

  #tick(): void {
    const { cache, clock, recovery } = this.#deps;
    cache.dirty.tick++;
    cache.dirty.tickMs = clock.wallMs();
    this.#policy.countEntries();
    // After a failed batch, it is unknown what the database has, so the last-save time stays.
    if (recovery.condition === "writable") {
      this.saveTime.update(this.flushCount, () =>
        this.#listUnflushed().reduce((ms, space) => Math.min(ms, this.#queue.unflushedSinceMs(space)), clock.wallMs()),
      );
    }
    cache.trim();
    if (this.#state === "idle" || this.#state === "scheduled") void this.#run();
  }

  #schedule(): void {
    if (this.#state !== "idle") return;
    this.#state = "scheduled";
    setImmediate(() => {
      if (this.#state === "scheduled") void this.#run();
    });
  }

  async #run(): Promise<void> {
    const { lock, recovery } = this.#deps;
    assert(
      this.#state === "idle" || this.#state === "scheduled",
      "one background run at a time, and none after the stop",
    );
    this.#state = "running";
    let end: "done" | "yielded" = "done";
    try {
      end = await lock.hold(() => this.#writeDueJobs());
    } catch (error) {
      recovery.fail(error);
    }
    if (this.#state !== "running") return;
    this.#state = "idle";
    if (end === "yielded") this.#schedule();
  }

  async #writeDueJobs(): Promise<"done" | "yielded"> {
    const { lock, recovery } = this.#deps;
    if (recovery.isFull) await recovery.recoverIfDue();
    while (recovery.condition === "writable" && this.#state === "running") {
      const job = this.#queue.takeDue(this.#writer.limitBytes);
      if (job.length === 0) break;
      const outcome = await this.#writer.write(job);
      switch (outcome) {
        case "written":
          // Under load there is always another job, so other work would starve.
          if (lock.isWanted) return "yielded";
          break;
        // The slots are dirty again, and the next tick retries them if the database is writable.
        case "logRefused":
        case "full":
        case "damaged":
        case "failed":
          return "done";
        default:
          unreachable(outcome);
      }
    }
    return "done";
  }
}
