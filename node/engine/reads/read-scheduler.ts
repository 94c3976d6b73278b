/**
 * Decides when reads go to the disk. It gathers the reads of an event-loop iteration, takes them from the queue in jobs for the
 * thread pool, and times the jobs. It knows nothing of keys, values or the cache.
 */

import { assert } from "../../base/assert.ts";
import type { Clock } from "../../base/clock.ts";
import { DeviceTimes, type MeasureSystem } from "./device-times.ts";
import { DiskDepth, MOST_RANGE_SHARE } from "./disk-depth.ts";
import { MaintenanceShare } from "./maintenance-share.ts";
import {
  afterPoolRead,
  BUSY_JOB_KEYS,
  FIRST_READ_MODE,
  isCongested,
  isSurelyRemote,
  keysPerPoolRead,
  mostKeysPerPoolRead,
  nextReadMode,
  probePauseMs,
  type ReadMode,
  toAsynchronous,
} from "./read-mode.ts";
import { type QueuedRead, ReadQueue } from "./read-queue.ts";
import type { Reader } from "./readers.ts";

/** While reads go to the pool, at most one in PROBE_EVERY runs on this thread, to detect whether the disk has become fast. */
const PROBE_EVERY = 128;
/** On a fast disk, only one job in this many is timed for the read mode, because that costs two event-loop iterations. */
const TIMED_EVERY = 4;
/**
 * Reads move to the pool once those of at least `fromMs` have blocked one event-loop iteration for `mostMs`. The mean latency misses
 * a command that reads thousands of keys, of which only a few in a hundred are beyond the page cache.
 */
const ITERATION_WAITS = { fromMs: 0.3, mostMs: 20 };

export interface ScheduledRead extends QueuedRead {
  /** The reader that requested the read first. */
  readonly reader: Reader;
}

export class ReadScheduler<Read extends ScheduledRead> {
  mode: ReadMode = FIRST_READ_MODE;
  /** An additional cap on the concurrent jobs. */
  limit = Number.POSITIVE_INFINITY;
  /** The reads that no job has taken yet. */
  #waitingCount = 0;
  readonly #poolReads: number;
  readonly #clock: Clock;
  readonly #read: (job: readonly Read[]) => Promise<void>;
  readonly #device: DeviceTimes;
  readonly #queue = new ReadQueue<Read>();
  readonly #maintenance = new MaintenanceShare();
  readonly #depth = new DiskDepth();
  /** The range reads in progress. */
  readonly #rangeCounts = { urgent: 0, maintenance: 0 };
  #inFlightCount = 0;
  #jobCount = 0;
  #busySinceMs = 0;
  #missCount = 0;
  #iterationWaitMs = 0;
  #nextProbeMs = Number.NEGATIVE_INFINITY;
  /** Whether the waiting reads go to the pool at the end of this iteration. */
  #isScheduled = false;
  /**
   * When the current event-loop iteration requested its first thread-pool read, in monotonic ms.
   * Each synchronous read adds its duration to this value, so that the elapsed time does not include waiting for the disk.
   */
  #gatheringSinceMs = 0;

  /** `poolReads` is the most jobs at once. `read` executes a job, and must not reject. */
  constructor(
    poolReads: number,
    deps: { readonly clock: Clock; readonly measureSystem?: MeasureSystem | undefined },
    read: (job: readonly Read[]) => Promise<void>,
  ) {
    this.#poolReads = poolReads;
    this.#clock = deps.clock;
    this.#device = new DeviceTimes(deps.measureSystem);
    this.#read = read;
  }

  /** Whether reads wait in the queue because the disk is congested. */
  get isBacklogged(): boolean {
    return this.#waitingCount > 0 && this.#inFlightCount > 0 && isCongested(this.mode);
  }

  /** Queues a new read. See `ReadQueue.add` for `group`. */
  add(read: Read, group?: number): void {
    this.#waitingCount++;
    this.#queue.add(read, read.reader, group);
    if (read.reader.isMaintenance) this.#maintenance.begin(this.#clock.monotonicMs());
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#gatheringSinceMs = this.#clock.monotonicMs();
    setImmediate(this.#endGathering);
  }

  /** Gives a read that is still waiting a further place in the queue. */
  promote(read: Read, reader: Reader, group?: number): void {
    if (!read.isTaken) this.#queue.add(read, reader, group);
  }

  /** Counts a miss that would go to the pool, and returns whether it should be read on this thread instead, as a probe. */
  takeProbe(): boolean {
    if (++this.#missCount % PROBE_EVERY !== 0 || isCongested(this.mode)) return false;
    return this.#clock.monotonicMs() >= this.#nextProbeMs;
  }

  /** Records a synchronous read that began at `startMs` and has just ended. */
  noteBlocking(reader: Reader, startMs: number, sizeBytes: number): void {
    const nowMs = this.#clock.monotonicMs();
    const elapsedMs = nowMs - startMs;
    const diskMs = this.#device.countBlocking(elapsedMs, nowMs);
    this.mode = nextReadMode(this.mode, 1000 * diskMs, { isPoolBusy: this.#inFlightCount > 0, sizeBytes });
    if (diskMs >= ITERATION_WAITS.fromMs) this.#noteWait(diskMs);
    this.#nextProbeMs = nowMs + probePauseMs(this.mode, diskMs);
    this.#gatheringSinceMs += elapsedMs;
    reader.readMs += elapsedMs;
    reader.blockedMs += elapsedMs;
  }

  #noteWait(elapsedMs: number): void {
    const isFirst = this.#iterationWaitMs === 0;
    this.#iterationWaitMs += elapsedMs;
    if (isFirst) {
      setImmediate(() => {
        this.#iterationWaitMs = 0;
      });
    } else if (this.#iterationWaitMs >= ITERATION_WAITS.mostMs) this.mode = toAsynchronous(this.mode, 1000 * elapsedMs);
  }

  /** Awaits a range read of background work, and makes room for it on the disk meanwhile (disk-depth.ts). */
  async awaitRange<Result>(reader: Reader, reading: Promise<Result>): Promise<Result> {
    const startMs = this.#clock.monotonicMs();
    if (reader.isMaintenance) this.#maintenance.begin(startMs);
    const side = reader.isMaintenance ? "maintenance" : "urgent";
    this.#rangeCounts[side]++;
    try {
      return await reading;
    } finally {
      const nowMs = this.#clock.monotonicMs();
      reader.readMs += nowMs - startMs;
      if (reader.isMaintenance) this.#maintenance.end(nowMs);
      this.#rangeCounts[side]--;
    }
  }

  #rangeShareAt(nowMs: number): number {
    if (this.#rangeCounts.urgent > 0) return MOST_RANGE_SHARE;
    return this.#rangeCounts.maintenance > 0 ? this.#maintenance.at(nowMs) : 0;
  }

  readonly #endGathering = (): void => {
    this.#isScheduled = false;
    const nowMs = this.#clock.monotonicMs();
    this.#dispatch(nowMs, 1000 * (nowMs - this.#gatheringSinceMs));
  };

  #dispatch(nowMs: number, gatheringUs: number): void {
    const { mode } = this;
    const limit = Math.min(this.#poolReads, this.limit, this.#depth.jobLimit);
    while (this.#waitingCount > 0 && this.#inFlightCount < limit) {
      // If one free thread took all waiting reads, it would read them sequentially while the other threads fall idle.
      const evenKeys = Math.min(
        Math.max(BUSY_JOB_KEYS, Math.ceil(this.#waitingCount / limit)),
        Math.ceil(this.#waitingCount / (limit - this.#inFlightCount)),
      );
      const count = Math.min(
        mostKeysPerPoolRead(mode, limit, this.#waitingCount),
        Math.max(evenKeys, keysPerPoolRead(mode, gatheringUs)),
      );
      const job = this.#queue.take(count, this.#maintenance.at(nowMs));
      assert(job.length > 0, "every waiting read is in the queue");
      this.#waitingCount -= job.length;
      if (this.#inFlightCount++ === 0) this.#busySinceMs = nowMs;
      void this.#run(job, nowMs);
    }
  }

  async #run(job: readonly Read[], startMs: number): Promise<void> {
    const isTimed = this.#jobCount++ % TIMED_EVERY === 0 || isSurelyRemote(this.mode);
    // A busy thread sees a result late. If the result is there at the thread's next poll, the delay says nothing about the disk.
    let hasPolled = false;
    if (isTimed) {
      setImmediate(setImmediate, () => {
        hasPolled = true;
      });
    }
    await this.#read(job);
    const nowMs = this.#clock.monotonicMs();
    const eachMs = (nowMs - startMs) / job.length;
    const diskMs = this.#device.countJob(nowMs - startMs, job.length, nowMs);
    if (isTimed) this.mode = afterPoolRead(this.mode, hasPolled ? (1000 * diskMs) / job.length : 0);
    for (const { reader } of job) {
      reader.readMs += eachMs;
      if (reader.isMaintenance) this.#maintenance.end(nowMs);
    }
    this.#depth.noteJob({
      diskMs,
      endMs: nowMs,
      busySinceMs: this.#busySinceMs,
      isCongested: isCongested(this.mode),
      rangeShare: this.#rangeShareAt(nowMs),
    });
    this.#inFlightCount--;
    if (!this.#isScheduled) this.#dispatch(nowMs, 0);
  }
}
