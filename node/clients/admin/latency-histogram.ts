/**
 * How long the calls of a command took, in buckets: four for each doubling, so that a percentile is at most a quarter above
 * the truth, and whole doublings are those of LATENCY HISTOGRAM (1.024 µs · 2^n, as Redis has them).
 * Adding is a few instructions, since it is done for every command.
 */

/** The upper end of the first doubling, µs. */
const FIRST_MICROS = 1.024;
const PARTS = 4;
/** Some nine minutes: what takes longer counts as that. */
const DOUBLINGS = 29;
const LAST = PARTS * DOUBLINGS;
const MAX_MS = (FIRST_MICROS * 2 ** DOUBLINGS - 1) / 1000;
/** Milliseconds to quarters of the first doubling: whole numbers, whose highest bits are the bucket. */
const SCALE = (1000 * PARTS) / FIRST_MICROS;
const HIGHEST_BIT = 31 - Math.log2(PARTS);

/** Bucket 0 has all below the first end. */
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

  /** Microseconds that `percent` of the calls did not exceed; 0 without calls. */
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

  /** Whole microseconds, and how many calls took at most that: for each doubling that has calls. */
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
