/**
 * A histogram of one command's durations. Each doubling of the duration has four buckets, so a percentile is at most 25 % too
 * high. The doublings end at 1.024 µs · 2^n, like the buckets of Redis's LATENCY HISTOGRAM.
 * `add` runs for every command, so it takes only a few instructions.
 */

/** The upper bound of the first bucket, in µs. */
const FIRST_MICROS = 1.024;
const PARTS = 4;
/** The histogram reaches about nine minutes. Longer durations fall into the last bucket. */
const DOUBLINGS = 29;
const LAST = PARTS * DOUBLINGS;
const MAX_MS = (FIRST_MICROS * 2 ** DOUBLINGS - 1) / 1000;
/** Converts milliseconds to units of FIRST_MICROS / 4. The highest bits of the resulting integer select the bucket. */
const SCALE = (1000 * PARTS) / FIRST_MICROS;
const HIGHEST_BIT = 31 - Math.log2(PARTS);

/** Returns the index of a duration's bucket. Bucket 0 holds all durations below FIRST_MICROS. */
function bucketOf(elapsedMs: number): number {
  const quarters = (SCALE * Math.min(elapsedMs, MAX_MS)) | 0;
  if (quarters < PARTS) return 0;
  const doubling = HIGHEST_BIT - Math.clz32(quarters);
  return PARTS * doubling + ((quarters >>> doubling) & (PARTS - 1)) + 1;
}

function endOf(bucket: number): number {
  const place = bucket + PARTS;
  return (FIRST_MICROS * 2 ** (Math.floor(place / PARTS) - 1) * (PARTS + (place % PARTS))) / PARTS;
}

export class LatencyHistogram {
  readonly #buckets = new Uint32Array(LAST + 1);

  add(elapsedMs: number): void {
    const bucket = bucketOf(elapsedMs);
    this.#buckets[bucket] = (this.#buckets[bucket] as number) + 1;
  }

  /** Returns the latency at the given percentile, in microseconds. Returns 0 if no call was recorded. */
  percentileMicros(percent: number): number {
    const buckets = this.#buckets;
    const wanted = Math.ceil((buckets.reduce((sum, count) => sum + count, 0) * percent) / 100);
    let seen = 0;
    for (const [bucket, count] of buckets.entries()) {
      seen += count;
      if (count > 0 && seen >= wanted) return endOf(bucket);
    }
    return 0;
  }

  /**
   * Returns the cumulative histogram, with bounds that double from one row to the next. Each row has a bound in whole
   * microseconds, and the number of calls that took at most that long. Rows that add no calls are omitted.
   */
  cumulative(): readonly (readonly [micros: number, count: number])[] {
    const rows: [number, number][] = [];
    let seen = 0;
    let printed = 0;
    for (const [bucket, count] of this.#buckets.entries()) {
      seen += count;
      if (bucket % PARTS !== 0 || seen === printed) continue;
      printed = seen;
      rows.push([Math.round(endOf(bucket)), seen]);
    }
    return rows;
  }

  reset(): void {
    this.#buckets.fill(0);
  }
}
