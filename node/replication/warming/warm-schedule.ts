/**
 * Slows a warming down while clients are short of CPU. Its copies and its traffic would otherwise take a core from them. Pure.
 *
 * Invariants
 * 1. A warming pauses only while it is on course to end RESERVE_MS before its deadline. One with less time never pauses.
 * 2. The pauses alone never slow a node's warmings below LEAST_BYTES_PER_MS, so a small cache is not delayed for long.
 * 3. Under heavy writes it stops pausing, because their replay evicts the records that the successor has received.
 */

import { assert } from "../../base/assert.ts";

const RESERVE_MS = 30_000;
const LEAST_BYTES_PER_MS = 4000;
const MOST_WRITTEN_SHARE = 1 / 16;

export interface WarmProgress {
  /** The part of the cache that has been walked. */
  readonly share: number;
  /** The bytes that were written meanwhile, as a share of the cache. */
  readonly writtenShare: number;
  /** The size of the last batch. */
  readonly sizeBytes: number;
}

export class WarmSchedule {
  readonly #startMs: number;
  #deadlineMs = Number.NEGATIVE_INFINITY;

  constructor(startMs: number) {
    this.#startMs = startMs;
  }

  /** Records the time that the manager still allows. Undefined means that it has named none. */
  noteLeft(nowMs: number, leftMs: number | undefined): void {
    this.#deadlineMs = leftMs === undefined ? Number.NEGATIVE_INFINITY : nowMs + leftMs;
  }

  /** Returns the longest pause after a batch. */
  pauseMs(nowMs: number, { share, writtenShare, sizeBytes }: WarmProgress): number {
    assert(share <= 1, "no pause reaches into the reserve before the deadline");
    if (writtenShare > MOST_WRITTEN_SHARE) return 0;
    const spanMs = Math.max(0, this.#deadlineMs - RESERVE_MS - this.#startMs);
    const leadMs = this.#startMs + share * spanMs - nowMs;
    return Math.max(0, Math.min(leadMs, sizeBytes / LEAST_BYTES_PER_MS));
  }
}
