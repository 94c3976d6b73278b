/**
 * Picks positions at random, for SPOP, SRANDMEMBER, HRANDFIELD and ZRANDMEMBER. The same seed gives the same
 * positions on every replica; every subset of the wanted size is as likely as every other.
 */

import type { Prng } from "../base/prng.ts";

/** A sample of at least this fraction of all positions uses `sampleDense`, which is then cheaper than `sampleSparse`'s Set. */
const DENSE_PART = 1 / 4;

/** Returns `count` distinct random positions below `total`, in ascending order, at 8 bytes each. `count` must not exceed `total`. */
export function samplePositions(random: Prng, count: number, total: number): Float64Array {
  return count >= total * DENSE_PART ? sampleDense(random, count, total) : sampleSparse(random, count, total);
}

/**
 * Draws `count` distinct positions below `total` in one pass (D. Knuth, TAOCP 3.4.2, algorithm S).
 * Each position is picked with the probability (picks still needed) / (positions left).
 */
function sampleDense(random: Prng, count: number, total: number): Float64Array {
  const positions = new Float64Array(count);
  let taken = 0;
  for (let position = 0; taken < count; position++) {
    if (random.nextFloat() * (total - position) < count - taken) positions[taken++] = position;
  }
  return positions;
}

/**
 * Draws `count` distinct positions below `total` with R. Floyd's sampling algorithm, and sorts them.
 * For each `last`, it draws a position from [0, last]. If that position is already taken, it takes `last` instead.
 */
function sampleSparse(random: Prng, count: number, total: number): Float64Array {
  const picked = new Set<number>();
  for (let last = total - count; last < total; last++) {
    const drawn = random.nextBelow(last + 1);
    picked.add(picked.has(drawn) ? last : drawn);
  }
  return Float64Array.from(picked).sort();
}
