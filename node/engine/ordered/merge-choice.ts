/**
 * Which runs of an ordered index to merge. Pure.
 * Runs of about the same size are merged, so an entry is rewritten only when its run grows at least threefold.
 */

import type { Run } from "./index-format.ts";

const LEAST_RUNS = 4;
/** A run joins a merge if the newer ones together have so many times its entries. */
const NEWER_FACTOR = 2;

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
  /** Of the slot. */
  readonly keyCount: number;
  readonly waste: ScanWaste;
}

/** The position of the oldest run to merge with all newer ones, or undefined. */
export function chooseMerge({ runs, from, keyCount, waste }: MergeNeed): number | undefined {
  if (runs.length - from < 2) return undefined;
  const allCount = runs.reduce((sum, { entryCount }) => sum + entryCount, 0);
  if (from === 0 && (allCount > 2 * keyCount || waste.staleCount >= allCount)) return 0;
  let chosen: number | undefined;
  let newerCount = 0;
  for (let at = runs.length - 1; at >= from; at--) {
    const { entryCount } = runs[at] as Run;
    if (runs.length - at >= LEAST_RUNS && NEWER_FACTOR * entryCount <= newerCount) chosen = at;
    else if (newerCount > 0 && newerCount + entryCount <= waste.seekCount) chosen = at;
    newerCount += entryCount;
  }
  return chosen;
}
