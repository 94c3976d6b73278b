/**
 * Chooses the slots from which keys are sampled for eviction. Pure.
 *
 * Invariants
 * 1. Every key has the same chance to be sampled, whatever the size of its slot.
 * 2. A slot with a large share of the keys is in every sample. Otherwise a sample could consist of small slots only, and their
 *    keys would be evicted without being compared to most other keys.
 */

import type { Prng } from "../../base/prng.ts";

/** One sample takes about this many records. */
const SAMPLE_RECORDS = 640;
/**
 * How an eviction sample is spread over the slots of a hash-partitioned table.
 * If the slots are large, it reads consecutive keys at about `runs` places.
 * If they are small, it reads up to about `wholeSlots` whole slots.
 */
const HASH_RUNS = { runs: 5, wholeSlots: 16 };
/**
 * Like HASH_RUNS, but for Range tables, which are sampled at more places.
 * The keys of one range tend to be all hot or all cold, so a sample from only a few ranges would often have no cold key.
 */
const RANGE_RUNS = { runs: 20, wholeSlots: 64 };

/** Returns how many records to sample from each slot, in the order of `keyCounts`. Every key count must be above 0. */
export function drawSlots(keyCounts: readonly number[], areRanges: boolean, random: Prng): number[] {
  const { runs, wholeSlots } = areRanges ? RANGE_RUNS : HASH_RUNS;
  const total = keyCounts.reduce((sum, keyCount) => sum + keyCount, 0);
  const keyChance = Math.min(1, SAMPLE_RECORDS / total, wholeSlots / keyCounts.length);
  const counts = keyCounts.map(() => 0);
  // Systematic sampling: add up the slots' probabilities from a random start, and pick a slot each time the sum reaches 1.
  let sum = random.nextFloat();
  for (const at of shuffledIndexes(keyCounts.length, random)) {
    const keyCount = keyCounts[at] as number;
    const slotChance = Math.min(1, Math.max(keyChance, (runs * keyCount) / total));
    sum += slotChance;
    if (sum < 1) continue;
    sum -= 1;
    counts[at] = Math.floor(keyCount * (keyChance / slotChance) + random.nextFloat());
  }
  return counts;
}

function shuffledIndexes(count: number, random: Prng): Uint32Array {
  const indexes = new Uint32Array(count);
  for (let i = 0; i < count; i++) {
    const other = random.nextBelow(i + 1);
    indexes[i] = indexes[other] as number;
    indexes[other] = i;
  }
  return indexes;
}
