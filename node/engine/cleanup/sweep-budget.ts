/**
 * Limits the disk and CPU time of a node's sweeps, except the urgent ones (sweeper.ts). Pure.
 *
 * Invariants
 * 1. Sweeps run, or wait for the disk, at most half of the time.
 *    A step is exempt from that if new keys have paid for its removals (sweep-credit.ts).
 * 2. They read at most RECORDS_PER_MS, unless they find expired records. Otherwise garbage could arrive faster than it is found.
 */

import { assert } from "../../base/assert.ts";
import { LONG_RECORD_BYTES } from "../long-records/head.ts";

const RECORDS_PER_MS = 32;
/** Large records count as one for each this many bytes, which limits the reads to 24 MB a second. */
const RECORD_BYTES = 768;
/** Each step counts as at least this many records, because opening an iterator seeks in every level of the database. */
const LEAST_RECORDS = 128;
/** Each expired record pays for itself and for three live ones. */
const RECORDS_PER_EXPIRED = 4;
const REST_FACTOR = 2;
/**
 * An urgent sweep runs on a saturated disk, where its rate depends on its number of reads. So it reads large pieces of each file.
 * The running sweeps share `allBytes`. A piece is a small share of its slot, because the last one reaches beyond the slot.
 */
const READ_AHEAD = { mostBytes: 1024 * 1024, leastBytes: 32 * 1024, allBytes: 1024 * 1024, slotShare: 1 / 32 };

export interface SweepStep {
  readonly readCount: number;
  readonly readBytes: number;
  readonly expiredCount: number;
  readonly isPaid?: boolean;
}

/** Returns how long the budget makes a sweep of a slot's live records take. Of a long record, a sweep reads only the head. */
export function estimateSweepMs(recordCount: number, sizeBytes: number): number {
  const readBytes = Math.min(sizeBytes, recordCount * LONG_RECORD_BYTES);
  return Math.max(LEAST_RECORDS, recordCount, readBytes / RECORD_BYTES) / RECORDS_PER_MS;
}

/** Returns the read-ahead of a new urgent sweep, or undefined if the store's own is good enough. `sweepCount` includes the new one. */
export function chooseReadAhead(slotBytes: number, sweepCount: number): number | undefined {
  const sizeBytes = Math.min(READ_AHEAD.mostBytes, READ_AHEAD.allBytes / sweepCount, READ_AHEAD.slotShare * slotBytes);
  return sizeBytes < READ_AHEAD.leastBytes ? undefined : Math.floor(sizeBytes);
}

export class SweepBudget {
  readonly #pollMs: number;
  #spentUntilMs = Number.NEGATIVE_INFINITY;

  /** @param pollMs how late the sweeper may notice that a pause is over. That much unused budget is kept. */
  constructor(pollMs: number) {
    this.#pollMs = pollMs;
  }

  hasRoom(nowMs: number): boolean {
    return nowMs >= this.#spentUntilMs;
  }

  charge({ readCount, readBytes, expiredCount, isPaid }: SweepStep, startMs: number, endMs: number): void {
    assert(this.hasRoom(startMs), "a step begins only while the budget has room");
    const wastedShare = 1 - (RECORDS_PER_EXPIRED * expiredCount) / Math.max(1, readCount);
    const records = Math.max(LEAST_RECORDS, wastedShare * Math.max(readCount, readBytes / RECORD_BYTES));
    const costMs = Math.max(records / RECORDS_PER_MS, isPaid ? 0 : REST_FACTOR * (endMs - startMs));
    this.#spentUntilMs = Math.max(this.#spentUntilMs, startMs - this.#pollMs) + costMs;
  }
}
