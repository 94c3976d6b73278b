/**
 * Compares the times in the keys of log objects, which are the table's, with the times at which the store took them
 * (docs/decisions/0058-restores-and-clocks.md). Pure. An object is never stored before it was sealed, and a copy of it is stored
 * later still. So a key that is later than its stored time proves that a clock was wrong.
 */

import { MAX_CLOCK_OFFSET_MS } from "../../../node/meta/reports/clock-report.ts";

/** A constant lead up to this is put down to the store's clock. */
const MAX_USUAL_LEAD_MS = 60_000;
/** Some tools give every file that they copy a fixed early date. */
const EARLIEST_STORED_MS = Date.UTC(2020, 0);
/** How many objects up to a moment show that the table's time was behind. */
export const PACED_OBJECTS = 4;
/** A table whose clock was set back goes on at half speed. S3 gives whole seconds. */
const SLOWEST_PACE = 2.5;
const RESOLUTION_MS = 1000;

export interface TimedLog {
  readonly key: string;
  readonly timeMs: number;
  readonly storedMs?: number | undefined;
}

/** How far the table's time was ahead of the store's clock. 0 if the store gives no time. */
export function leadOf({ timeMs, storedMs = 0 }: TimedLog): number {
  return storedMs < EARLIEST_STORED_MS ? 0 : timeMs - storedMs;
}

/** Whether the store surely had the object at that time. */
export function isStoredBy({ storedMs = 0 }: TimedLog, timeMs: number): boolean {
  const latestMs = storedMs % RESOLUTION_MS === 0 ? storedMs + RESOLUTION_MS - 1 : storedMs;
  return storedMs >= EARLIEST_STORED_MS && latestMs <= timeMs;
}

export class ClockEvidence {
  /** The lead that the table has at both ends of its archive. */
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
   * An object that may have writes from before `timeMs` under a later time.
   * @param later the objects from `timeMs` on, oldest first. @param startKey the first whose window has the time, if any has.
   */
  findAhead(timeMs: number, later: readonly TimedLog[], startKey = ""): TimedLog | undefined {
    const lastStored = later.findLastIndex((log) => isStoredBy(log, timeMs));
    // The next object has the writes that were not stored yet.
    const count = Math.max(lastStored < 0 ? 0 : lastStored + 2, later.findIndex(({ key }) => key === startKey) + 1);
    return later.slice(0, count).findLast((log) => this.isAhead(log));
  }

  /**
   * An object that may have writes from after `timeMs` under an earlier time. A slow store also makes objects late, but not by
   * several objects, since they are sealed and stored in turn. A copy of the archive neither keeps their pace nor begins on time.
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
