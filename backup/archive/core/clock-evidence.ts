/**
 * Detects wrong clocks (docs/decisions/0058-restores-and-clocks.md). Pure.
 * The key of a log object has the table's time at which the object was sealed.
 * The store records the upload time by its own clock.
 * An object is never stored before it is sealed, and a copy of it is stored later still.
 * So a key's time that is later than the stored time proves that a clock was wrong.
 */

import { MAX_CLOCK_OFFSET_MS } from "../../../node/meta/reports/clock-report.ts";

/** If the nodes' clocks are always ahead of the store's by at most this much, the store's clock is assumed to be the wrong one. */
const MAX_USUAL_LEAD_MS = 60_000;
/** Upload times before this date are ignored, because some copying tools give every file a fixed early date. */
const EARLIEST_STORED_MS = Date.UTC(2020, 0);
/** How many log objects before a moment `findBehind` examines, to detect that the nodes' clocks were behind the store's. */
export const PACED_OBJECTS = 4;
/**
 * The largest accepted ratio of elapsed store time to elapsed table time.
 * A table's time runs at half speed after its clock was set back, and S3 reports only whole seconds.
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

/** Whether the store surely had the object at that time. */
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
   * Returns a log object that may contain writes made before `timeMs` but stamped with a later time.
   * @param later the objects from `timeMs` on, oldest first.
   * @param startKey the key of the first object whose windows cover `timeMs`, if any.
   */
  findAhead(timeMs: number, later: readonly TimedLog[], startKey = ""): TimedLog | undefined {
    const lastStored = later.findLastIndex((log) => isStoredBy(log, timeMs));
    // Include the object after `lastStored`, which has the writes that were not stored yet at `timeMs`.
    const count = Math.max(lastStored < 0 ? 0 : lastStored + 2, later.findIndex(({ key }) => key === startKey) + 1);
    return later.slice(0, count).findLast((log) => this.isAhead(log));
  }

  /**
   * Returns a log object that may contain writes made after `timeMs` but stamped with an earlier time.
   * Two other causes of late objects are ruled out. A slow store never lags by several objects, because each is stored before the
   * next is sealed. In a copied archive, the stored times do not keep pace with the keys, and the oldest object is late too.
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
