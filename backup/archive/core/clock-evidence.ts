/**
 * Detects wrong clocks from the two times of each log object (docs/decisions/0038-archive.md#restores-and-clocks). Pure.
 * The object's key has the nodes' time at which it was built. The store records its upload time by its own clock.
 * An object cannot be uploaded before it is built, and copying the archive only makes the upload time later.
 * So if the key's time is the later one, a clock was wrong.
 */

import { MAX_CLOCK_OFFSET_MS } from "../../../node/meta/reports/clock-report.ts";

/** If the nodes' clocks are always ahead of the store's by at most this much, the store's clock is assumed to be the wrong one. */
const MAX_USUAL_LEAD_MS = 60_000;
/** Upload times before this date are ignored, because some copying tools give every file a fixed early date. */
const EARLIEST_STORED_MS = Date.UTC(2020, 0);
/** How many log objects before a moment `findBehind` examines, to detect that the nodes' clocks were behind the store's. */
export const PACED_OBJECTS = 4;
/**
 * `findBehind` blames a wrong clock only if the upload times advance at most this many times as fast as the times in the keys.
 * A factor of 2 is expected, because a table's time runs at half speed after a clock is set back.
 * The rest allows for S3's whole seconds.
 */
const SLOWEST_PACE = 2.5;
const RESOLUTION_MS = 1000;

export interface TimedLog {
  readonly key: string;
  readonly timeMs: number;
  readonly storedMs?: number | undefined;
}

/**
 * Returns how far the nodes' clocks were ahead of the store's: the time in the object's key minus its upload time.
 * Returns 0 if the upload time is unknown.
 */
export function leadOf({ timeMs, storedMs = 0 }: TimedLog): number {
  return storedMs < EARLIEST_STORED_MS ? 0 : timeMs - storedMs;
}

/**
 * Returns the object with its recorded upload time, if the store lists a later one or none, as in a copied archive.
 * Otherwise returns `log` itself.
 */
export function withRecordedTime(log: TimedLog, recordedMs: number | undefined): TimedLog {
  const { storedMs = 0 } = log;
  if (recordedMs === undefined) return log;
  const isCopy = storedMs < EARLIEST_STORED_MS || storedMs > recordedMs + 2 * RESOLUTION_MS;
  return isCopy ? { ...log, storedMs: recordedMs } : log;
}

/** Returns the object's upload time, or the time in its key if the upload time is unknown. */
export function uploadTimeOf(log: TimedLog): number {
  return log.timeMs - leadOf(log);
}

/** Whether the object was certainly uploaded by `timeMs`. An upload time in whole seconds is taken as the end of that second. */
export function isStoredBy({ storedMs = 0 }: TimedLog, timeMs: number): boolean {
  const latestMs = storedMs % RESOLUTION_MS === 0 ? storedMs + RESOLUTION_MS - 1 : storedMs;
  return storedMs >= EARLIEST_STORED_MS && latestMs <= timeMs;
}

export class ClockEvidence {
  /** How far the table's time is normally ahead of the store's clock, judged by the oldest and the newest log object. */
  readonly usualLeadMs: number;
  readonly #oldest: TimedLog;

  constructor(oldest: TimedLog, newest: TimedLog) {
    const leadMs = Math.min(leadOf(oldest), leadOf(newest));
    this.usualLeadMs = leadMs > MAX_USUAL_LEAD_MS ? 0 : Math.max(0, leadMs);
    this.#oldest = oldest;
  }

  isAhead(log: TimedLog): boolean {
    return leadOf(log) > this.usualLeadMs + MAX_CLOCK_OFFSET_MS;
  }

  /**
   * Detects that the nodes' clocks were ahead at `timeMs`, so that a restore could miss earlier writes.
   * Returns a log object that shows this, or undefined.
   * @param later the log objects from `timeMs` on, oldest first.
   * @param startKey the key of the first object whose windows include `timeMs`, if any.
   */
  findAhead(timeMs: number, later: readonly TimedLog[], startKey = ""): TimedLog | undefined {
    const lastStored = later.findLastIndex((log) => isStoredBy(log, timeMs));
    // Include the object after `lastStored`, which has the writes that were not stored yet at `timeMs`.
    const count = Math.max(lastStored < 0 ? 0 : lastStored + 2, later.findIndex(({ key }) => key === startKey) + 1);
    return later.slice(0, count).findLast((log) => this.isAhead(log));
  }

  /**
   * Detects that the nodes' clocks were behind at `timeMs`, so that a restore could include later writes.
   * The sign is a series of log objects uploaded well after the times in their keys. Returns the last of them, or undefined.
   * Two harmless causes of late uploads are ruled out:
   * - A slow store: it cannot lag by several objects, because each is uploaded before the next is built.
   * - A copied archive: its upload times are not spaced like the keys' times, and even its oldest object is late.
   * @param earlier the last PACED_OBJECTS objects before `timeMs`, oldest first.
   */
  findBehind(timeMs: number, earlier: readonly TimedLog[]): TimedLog | undefined {
    const [first, last] = [earlier[0], earlier[PACED_OBJECTS - 1]];
    if (first?.storedMs === undefined || last?.storedMs === undefined) return undefined;
    const isLate = last.storedMs > timeMs + MAX_CLOCK_OFFSET_MS && first.storedMs > last.timeMs + MAX_CLOCK_OFFSET_MS;
    const [sealedMs, storedMs] = [last.timeMs - first.timeMs, last.storedMs - first.storedMs];
    const isPaced =
      Math.max(sealedMs - RESOLUTION_MS, RESOLUTION_MS) <= storedMs && storedMs <= SLOWEST_PACE * sealedMs;
    return isLate && isPaced && -leadOf(this.#oldest) <= MAX_CLOCK_OFFSET_MS ? last : undefined;
  }
}
