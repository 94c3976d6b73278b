/**
 * Which slots an eviction sample is taken from. Pure.
 *
 * Invariants
 * 1. All keys have the same chance, however the slots differ in size.
 * 2. A slot with a large share of the keys is in every sample. Otherwise the few keys of the other slots would compete only among themselves.
 */

import type { Prng } from "../../base/prng.ts";

/** One sample takes about this many records. */
const SAMPLE_RECORDS = 640;
/**
 * A sample reads large slots in about `runs` runs of consecutive keys.
 * It reads at most about `wholeSlots` small slots completely.
 */
const HASH_RUNS = { runs: 5, wholeSlots: 16 };
/**
 * Range tables get more runs. The keys of a range tend to be all hot or all cold, so a sample of few ranges would often have no
 * cold key.
 */
const RANGE_RUNS = { runs: 20, wholeSlots: 64 };

/** Returns how many records to sample from each slot, in the order of `keyCounts`. Every key count must be above 0. */
export function drawSlots(keyCounts: readonly number[], areRanges: boolean, random: Prng): number[] {
  const { runs, wholeSlots } = areRanges ? RANGE_RUNS : HASH_RUNS;
  const total = keyCounts.reduce((sum, keyCount) => sum + keyCount, 0);
  const keyChance = Math.min(1, SAMPLE_RECORDS / total, wholeSlots / keyCounts.length);
  const counts = keyCounts.map(() => 0);
  // The chances of the slots are laid end to end, and a slot is drawn where their sum passes a whole number.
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
