/**
 * Which runs of an ordered index to merge. Pure.
 * While a slot is only written, few rewrites matter most. Once it rests or is scanned, few runs do.
 */

import type { Run } from "./index-format.ts";

/** A merge has at least `runCount` runs. The newer ones together have at least `newerShare` times the entries of the oldest. */
const POLICIES = { fewRewrites: { runCount: 4, newerShare: 2 }, fewRuns: { runCount: 2, newerShare: 1 / 8 } };

/** What scans have spent in vain, as the number of entries whose merge costs as much. */
export interface ScanWaste {
  /** On further runs, since the last merge. It pays for a merge of the newest runs, however few they are. */
  seekCount: number;
  /** On deleted and overridden entries, since the last merge of all runs. It pays for the next such merge. */
  staleCount: number;
}

export interface MergeNeed {
  readonly runs: readonly Run[];
  /** The runs before this position are being merged already. */
  readonly from: number;
  /** The keys of the slot. */
  readonly keyCount: number;
  readonly waste: ScanWaste;
  /** Whether the slot has no unflushed change. */
  readonly isResting: boolean;
}

/** The position of the oldest run to merge with all newer ones, or undefined. */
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
