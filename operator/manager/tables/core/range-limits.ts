/** Limits the total size of the first keys of Range tables, to keep the topology small. Pure. */

import { formatBytes } from "../../../../node/base/text/format-bytes.ts";
import type { TopologyTable } from "../../../../node/meta/topology/topology.ts";
import type { ClusterState } from "../../core/cluster-state.ts";

/** The size limit for the first keys of all tables together. Every node writes them to its disk in each epoch. */
const MAX_FIRST_KEYS_BYTES = 2 * 1024 * 1024;

/** The size of a table's first keys as JSON, which adds two quotes and a comma to each. */
function measureFirstKeys({ firstKeys = [] }: TopologyTable): number {
  return firstKeys.reduce((sum, key) => sum + key.length + 3, 0);
}

/** Returns an error message if a new table's first keys would exceed the cluster-wide size limit. */
export function findRangeSizeFault(state: ClusterState, table: TopologyTable): string | undefined {
  if (table.firstKeys === undefined) return undefined;
  const sizeBytes = measureFirstKeys(table);
  const takenBytes = state.tables.values().reduce((sum, record) => sum + measureFirstKeys(record.table), 0);
  if (takenBytes + sizeBytes <= MAX_FIRST_KEYS_BYTES) return undefined;
  return (
    `spec.splitKeys take ${formatBytes(sizeBytes)} in the topology, those of the other tables ${formatBytes(takenBytes)}, ` +
    `and the limit for all is ${formatBytes(MAX_FIRST_KEYS_BYTES)}. Use fewer or shorter keys`
  );
}
