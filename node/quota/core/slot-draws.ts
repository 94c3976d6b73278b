/** Which slots an eviction sample is taken from, so that all keys have the same chance however the slots differ in size. Pure. */

import type { Prng } from "../../base/prng.ts";
import { drawByWeight } from "../../base/weighted-draw.ts";

/** One sample takes about so many records. */
const SAMPLE_RECORDS = 640;
/** It takes them in runs of one slot each, of which there are at most `maxRuns`. Every hashed slot is like the whole table. */
const HASH_RUNS = { runRecords: 128, maxRuns: 16 };
/** The keys of a range tend to be all hot or all cold. A sample of few ranges would often have no cold key. */
const RANGE_RUNS = { runRecords: 32, maxRuns: 64 };

/** How many records to take from which slots. Both arrays are by the same index. @param keyCounts all above 0. */
export function drawSlots(keyCounts: readonly number[], areRanges: boolean, random: Prng): number[] {
  const { runRecords, maxRuns } = areRanges ? RANGE_RUNS : HASH_RUNS;
  const weights = keyCounts.map((keyCount) => Math.max(keyCount, runRecords));
  const counts = keyCounts.map(() => 0);
  for (let run = 0, wanted = SAMPLE_RECORDS; run < maxRuns && wanted > 0; run++) {
    const at = drawByWeight(weights, random.nextFloat());
    if (at === undefined) break;
    const [before, keyCount] = [counts[at] as number, keyCounts[at] as number];
    const count = Math.min(keyCount, before + runRecords);
    counts[at] = count;
    wanted -= count - before;
    if (count === keyCount) weights[at] = 0;
  }
  return counts;
}
