/**
 * Chooses which runs of an ordered index to merge. Pure.
 * While a slot is only being written, the goal is to rewrite few entries.
 * Once it is idle or being scanned, the goal is to have few runs.
 */

import type { Run } from "./index-format.ts";

/**
 * Two policies for when a slot's newest runs are merged. There must be at least `runCount` runs to merge.
 * Also, the oldest of them must not be too large: the others together need at least `newerShare` times its entries.
 */
const POLICIES = { fewRewrites: { runCount: 4, newerShare: 2 }, fewRuns: { runCount: 2, newerShare: 1 / 8 } };

/** The work that scans have wasted because runs were not merged. The unit is the cost of merging one entry. */
export interface ScanWaste {
  /**
   * The extra cost that scans have paid since the last merge, by seeking in several runs instead of one.
   * Once it reaches the cost of merging the newest runs, those runs are merged regardless of POLICIES.
   */
  seekCount: number;
  /**
   * The cost of skipping deleted and overridden entries since the last full merge.
   * Once it equals the cost of a full merge, all runs are merged.
   */
  staleCount: number;
}

export interface MergeNeed {
  readonly runs: readonly Run[];
  /** The index in `runs` of the first run that may be chosen. It follows the last run that is already being merged. */
  readonly from: number;
  /** The number of keys in the slot. */
  readonly keyCount: number;
  readonly waste: ScanWaste;
  /** Whether the slot has no unflushed change. */
  readonly isResting: boolean;
}

/**
 * Returns the index in `runs` of the oldest run to merge. The merge includes all newer runs.
 * Returns undefined if no merge is due.
 */
export function chooseMerge({ runs, from, keyCount, waste, isResting }: MergeNeed): number | undefined {
  if (runs.length - from < 2) return undefined;
  const allCount = runs.reduce((sum, { entryCount }) => sum + entryCount, 0);
  if (from === 0 && (allCount > 2 * keyCount || waste.staleCount >= allCount)) return 0;
  const { runCount, newerShare } = isResting || waste.seekCount > 0 ? POLICIES.fewRuns : POLICIES.fewRewrites;
  let chosen: number | undefined;
  let newerCount = 0;
  for (let at = runs.length - 1; at >= from; at--) {
    const { entryCount } = runs[at] as Run;
    if (runs.length - at >= runCount && newerShare * entryCount <= newerCount) chosen = at;
    else if (newerCount > 0 && newerCount + entryCount <= waste.seekCount) chosen = at;
    newerCount += entryCount;
  }
  return chosen;
}
