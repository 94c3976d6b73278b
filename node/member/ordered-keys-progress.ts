/** Sums up, by table, how far this node's replicas have built their ordered indexes. */

import type { ReplicaId, TableId } from "../meta/ids.ts";
import { MAX_LISTED_UNREADY, type OrderedKeysReport } from "../meta/reports/ordered-keys-report.ts";

export interface ReplicaIndex {
  readonly table: TableId;
  readonly replica: ReplicaId;
  readonly keyCount: number;
  readonly isComplete: boolean;
  /** The share of the ordered index that has been built, from 0 to 1. */
  readonly builtShare: number;
}

export function reportOrderedKeys(indexes: Iterable<ReplicaIndex>): OrderedKeysReport[] {
  return [...Map.groupBy(indexes, ({ table }) => table)].map(([table, ofTable]) => reportTable(table, ofTable));
}

function reportTable(table: TableId, indexes: readonly ReplicaIndex[]): OrderedKeysReport {
  const unready: ReplicaId[] = [];
  let [newest, keys, indexedKeys] = [0, 0, 0];
  for (const { replica, keyCount, isComplete, builtShare } of indexes) {
    if (!isComplete) unready.push(replica);
    newest = Math.max(newest, replica);
    keys += keyCount;
    indexedKeys += isComplete ? keyCount : Math.floor(builtShare * keyCount);
  }
  const firstUnlisted = unready.sort((a, b) => a - b)[MAX_LISTED_UNREADY];
  return {
    table,
    readyReplicas: indexes.length - unready.length,
    knownUpTo: firstUnlisted === undefined ? newest : firstUnlisted - 1,
    ...(unready.length > 0 && { unready: unready.slice(0, MAX_LISTED_UNREADY) }),
    indexedKeys,
    keys,
  };
}
