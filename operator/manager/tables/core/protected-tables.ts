/**
 * Tables with neither a password nor `access: Open` (docs/formats/metadata.md, "Passwords"). Pure.
 * The topology marks them, and nodes in protected mode refuse their remote clients.
 */

import type { TableSpec } from "../../../../node/meta/api/manager-api.ts";
import { omitsAccess } from "../../../../node/meta/tables/table-access.ts";
import type { ClusterState } from "../../core/cluster-state.ts";

/** The value of `TopologyTable.isProtected` for a table with this spec. */
export function protectionOf(spec: TableSpec): true | undefined {
  return omitsAccess(spec) || undefined;
}

/** Updates `isProtected` of all tables, as old or recovered metadata need. Returns `state` if none changes. */
export function markProtected(state: ClusterState): ClusterState {
  const changed = [...state.tables].flatMap(([id, record]) => {
    const isProtected = protectionOf(record.spec);
    if (isProtected === record.table.isProtected) return [];
    return [[id, { ...record, table: { ...record.table, isProtected } }] as const];
  });
  return changed.length === 0 ? state : { ...state, tables: new Map([...state.tables, ...changed]) };
}
