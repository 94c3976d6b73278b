/**
 * Tells a congested disk from a lack of CPU. A read's duration includes its threads' waits for a core, and small jobs would make that
 * lack worse. So while the command thread waits for a core, reads count only for the time that the device reports.
 * They are not used otherwise, because they omit waits above the device, such as a cgroup's limit on IOPS.
 */

const SAMPLE_MS = 100;
/** A mean over a longer time says too little about the present, so the previous one stays. */
const STALE_MS = 2000;
const STARVED_SHARE = 0.05;
/** No lack of CPU explains a read of this length. */
const STALL_MS = 1000;
/** A key can need several operations. */
const KEY_OPERATIONS = 3;
/** Blocking reads count in full up to this time, since the CPU time of a large value also matters to the read mode. */
const LEAST_BLOCKING_MS = 0.25;

/** Totals of the device's completed reads, and of the command thread's waits for a core. */
export interface SystemTimes {
  readonly readCount: number;
  readonly readMs: number;
  readonly coreWaitMs: number;
}

/** Returns undefined if the system has no counters for the device. */
export type MeasureSystem = () => SystemTimes | undefined;

export class DeviceTimes {
  readonly #measure: MeasureSystem | undefined;
  #last: SystemTimes | undefined;
  #sampledAtMs = Number.NEGATIVE_INFINITY;
  #keyCount = 0;
  /** The most time that the device explains for a key that it reads, and for the average key, which may be in the page cache. */
  #coldKeyMs = Number.POSITIVE_INFINITY;
  #meanKeyMs = Number.POSITIVE_INFINITY;

  constructor(measure: MeasureSystem | undefined) {
    this.#measure = measure;
  }

  /** Records a blocking read, and returns the time that it counts for. */
  countBlocking(elapsedMs: number, nowMs: number): number {
    this.#note(1, nowMs);
    return elapsedMs >= STALL_MS ? elapsedMs : Math.min(elapsedMs, Math.max(LEAST_BLOCKING_MS, this.#coldKeyMs));
  }

  /** Records a job of the thread pool, and returns the time that it counts for. */
  countJob(elapsedMs: number, keyCount: number, nowMs: number): number {
    this.#note(keyCount, nowMs);
    if (elapsedMs >= STALL_MS * keyCount || this.#meanKeyMs === Number.POSITIVE_INFINITY) return elapsedMs;
    // Quick jobs count for the mean too. Capping only the slow ones would put the average far below the device's.
    return keyCount * this.#meanKeyMs;
  }

  #note(keyCount: number, nowMs: number): void {
    this.#keyCount += keyCount;
    const spanMs = nowMs - this.#sampledAtMs;
    if (spanMs < SAMPLE_MS) return;
    const times = this.#measure?.();
    if (spanMs < STALE_MS) this.#judge(times, spanMs);
    this.#last = times;
    this.#sampledAtMs = nowMs;
    this.#keyCount = 0;
  }

  #judge(times: SystemTimes | undefined, spanMs: number): void {
    const last = this.#last;
    this.#coldKeyMs = this.#meanKeyMs = Number.POSITIVE_INFINITY;
    // The kernel's times have 32 bits, and wrap.
    if (last === undefined || times === undefined || times.readMs < last.readMs) return;
    if (times.coreWaitMs - last.coreWaitMs < STARVED_SHARE * spanMs) return;
    const readMs = times.readMs - last.readMs;
    this.#coldKeyMs = (KEY_OPERATIONS * readMs) / Math.max(1, times.readCount - last.readCount);
    this.#meanKeyMs = Math.min(this.#coldKeyMs, readMs / this.#keyCount);
  }
}
