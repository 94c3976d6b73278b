/** Cuts the key ranges of generations into steps that are small enough for one compaction each. */

import { COMPACT_STEP_BYTES } from "../../engine/cleanup/garbage.ts";
import { type Generation, generationRange } from "../../engine/format/key-codec.ts";
import type { StoreRange } from "../../engine/store/store.ts";

/**
 * The length of the keys at which a range is split into compaction steps.
 * It covers a database key's generation and kind, followed by either its hash, or its tree id and page number.
 */
const SPLIT_KEY_BYTES = 20;

type Measure = (range: StoreRange) => Promise<number>;

/**
 * Groups the generations that should be compacted as one key range.
 * Two consecutive generations join the same group if less than COMPACT_STEP_BYTES of other data lies between them.
 * Small slots share SST files, so compacting them separately would rewrite the same file several times.
 */
export async function findRuns(generations: readonly Generation[], measure: Measure): Promise<Generation[][]> {
  const runs: Generation[][] = [];
  for (const generation of generations.toSorted((a, b) => a - b)) {
    const run = runs.at(-1);
    const gap = run && { gte: rangeOfRun(run).lt, lt: generationRange(generation).gte };
    if (gap && (gap.gte.equals(gap.lt) || (await measure(gap)) < COMPACT_STEP_BYTES)) run.push(generation);
    else runs.push([generation]);
  }
  return runs;
}

export function rangeOfRun(run: readonly Generation[]): StoreRange {
  return { gte: generationRange(run[0] ?? 0).gte, lt: generationRange(run.at(-1) ?? 0).lt };
}

/**
 * Returns the key at which the next compaction of this range should end, so that it covers about COMPACT_STEP_BYTES.
 * The key is found by binary search.
 */
export async function findEndOfStep({ gte, lt }: StoreRange, measure: Measure): Promise<Buffer> {
  const fits = async (end: Buffer): Promise<boolean> => (await measure({ gte, lt: end })) <= COMPACT_STEP_BYTES;
  if (await fits(lt)) return lt;
  let [low, high] = [toNumber(gte), toNumber(lt)];
  while (high - low > 1n) {
    const middle = (low + high) / 2n;
    if (await fits(toKey(middle))) low = middle;
    else high = middle;
  }
  return toKey(high);
}

function toNumber(key: Buffer): bigint {
  return BigInt(`0x${key.toString("hex").padEnd(2 * SPLIT_KEY_BYTES, "0")}`);
}

function toKey(number: bigint): Buffer {
  return Buffer.from(number.toString(16).padStart(2 * SPLIT_KEY_BYTES, "0"), "hex");
}
