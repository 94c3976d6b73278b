/**
 * Limits the disk and CPU time of a node's sweeps. Pure.
 *
 * Invariants
 * 1. Sweeps run, or wait for the disk, at most half of the time.
 * 2. They read at most RECORDS_PER_MS, unless they find expired records. Otherwise garbage could arrive faster than it is found.
 */

import { LONG_RECORD_BYTES } from "../long-records/head.ts";

const RECORDS_PER_MS = 32;
/** Large records count as one for each this many bytes, which limits the reads to 24 MB a second. */
const RECORD_BYTES = 768;
/** Each step counts as at least this many records, because opening an iterator seeks in every level of the database. */
const LEAST_RECORDS = 128;
/** Each expired record pays for itself and for three live ones. */
const RECORDS_PER_EXPIRED = 4;
const REST_FACTOR = 2;

export interface SweepStep {
  readonly readCount: number;
  readonly readBytes: number;
  readonly expiredCount: number;
}

/** Returns how long the budget makes a sweep of a slot's live records take. Of a long record, a sweep reads only the head. */
export function estimateSweepMs(recordCount: number, sizeBytes: number): number {
  const readBytes = Math.min(sizeBytes, recordCount * LONG_RECORD_BYTES);
  return Math.max(LEAST_RECORDS, recordCount, readBytes / RECORD_BYTES) / RECORDS_PER_MS;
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

  charge({ readCount, readBytes, expiredCount }: SweepStep, startMs: number, endMs: number): void {
    const wastedShare = 1 - (RECORDS_PER_EXPIRED * expiredCount) / Math.max(1, readCount);
    const records = Math.max(LEAST_RECORDS, wastedShare * Math.max(readCount, readBytes / RECORD_BYTES));
    const costMs = Math.max(records / RECORDS_PER_MS, REST_FACTOR * (endMs - startMs));
    this.#spentUntilMs = Math.max(this.#spentUntilMs, startMs - this.#pollMs) + costMs;
  }
}
