/** Histograms of durations. All share one set of buckets, so that those of tables and nodes can be added up. */

/** The inclusive upper bound of each bucket. An extra last bucket counts all longer durations. */
export const DURATION_BOUNDS_MS: readonly number[] = [
  0.01, 0.025, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 1000, 5000,
];
export const DURATION_BUCKETS = DURATION_BOUNDS_MS.length + 1;

export interface Durations {
  /** One for each bucket. They are not cumulative. */
  readonly counts: readonly number[];
  readonly sumMs: number;
}

/**
 * Returns the index of the histogram bucket for a duration.
 * The search is linear, because most commands fall into the first bucket.
 */
export function findDurationBucket(elapsedMs: number): number {
  let bucket = 0;
  while (bucket < DURATION_BOUNDS_MS.length && elapsedMs > (DURATION_BOUNDS_MS[bucket] as number)) bucket++;
  return bucket;
}

export class DurationHistogram implements Durations {
  readonly counts = new Array<number>(DURATION_BUCKETS).fill(0);
  sumMs = 0;

  add(elapsedMs: number): void {
    (this.counts[findDurationBucket(elapsedMs)] as number)++;
    this.sumMs += elapsedMs;
  }

  /** Adds what was counted from `before` to `after`. */
  addDifference(after: Durations, before: Durations): void {
    for (let i = 0; i < DURATION_BUCKETS; i++) {
      (this.counts[i] as number) += (after.counts[i] as number) - (before.counts[i] as number);
    }
    this.sumMs += after.sumMs - before.sumMs;
  }
}
