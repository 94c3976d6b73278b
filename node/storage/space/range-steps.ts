/** Cuts the key ranges of generations into steps that are small enough for one compaction each. */

import { COMPACT_STEP_BYTES } from "../../engine/cleanup/garbage.ts";
import { type Generation, generationRange } from "../../engine/format/key-codec.ts";
import type { StoreRange } from "../../engine/store/store.ts";

/** Ranges are split on this many leading bytes of a key: generation, kind, and a hash or a tree's id and page. */
const SPLIT_KEY_BYTES = 20;

type Measure = (range: StoreRange) => Promise<number>;

/**
 * Groups generations into runs in which neighbours are less than COMPACT_STEP_BYTES apart.
 * Small slots share SST files, and compacting them together rewrites each file only once.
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

/** Returns the end of the range's first compaction step. It bisects for the key at which the size exceeds COMPACT_STEP_BYTES. */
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
