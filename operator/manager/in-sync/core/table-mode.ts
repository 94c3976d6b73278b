/** Decides whether a table is synchronous, and sets `TopologyTable.synchrony` (docs/formats/metadata.md, "In-sync sets"). Pure. */

import type { TableMode, TableReply } from "../../../../node/meta/api/manager-api.ts";
import type { TableId } from "../../../../node/meta/ids.ts";
import { isMarked } from "../../../../node/meta/topology/in-sync-set.ts";
import type { Synchrony } from "../../../../node/meta/topology/topology.ts";
import { consensusOf } from "../../consensus/core/majorities.ts";
import { type ClusterState, type TableRecord, withEntry } from "../../core/cluster-state.ts";
import { withoutSet } from "./set-marks.ts";

/** The mode that the table should have now. A restore and a standby's replicator wait for the followers by themselves. */
export function wantedModeOf({ spec, table }: TableRecord): TableMode {
  if (table.consistency === "Consistent") return "Consistent";
  const isExempt = spec.replication === "Asynchronous" || table.isRestoring || table.standby !== undefined;
  return isExempt ? "Asynchronous" : "Synchronous";
}

/** The mode whose promise the table keeps now, and the mode that it is changing to. */
export function describeMode(state: ClusterState, record: TableRecord): Pick<TableReply, "mode" | "nextMode"> {
  const wanted = wantedModeOf(record);
  if (!state.assignments.has(record.table.id)) return { mode: wanted };
  const unelected = record.table.synchrony === "on" ? "Synchronous" : "Asynchronous";
  const mode = hasElections(state, record.table.id) ? "Consistent" : unelected;
  return mode === wanted ? { mode } : { mode, nextMode: wanted };
}

/** Whether elections alone protect the table's writes. Until its first election, a table still relies on its in-sync sets. */
export function hasElections(state: ClusterState, table: TableId): boolean {
  return (consensusOf(state, table) ?? "joining") !== "joining";
}

/** Sets the table's `synchrony`. Without one, its slots lose their marks. */
export function withSynchrony(before: ClusterState, id: TableId, synchrony: Synchrony | undefined): ClusterState {
  let state = before;
  const record = state.tables.get(id);
  if (record !== undefined && record.table.synchrony !== synchrony) {
    const { synchrony: _, ...rest } = record.table;
    const table = { ...rest, ...(synchrony && { synchrony }) };
    state = { ...state, tables: withEntry(state.tables, id, { ...record, table }) };
  }
  const slots = state.assignments.get(id) ?? [];
  if (synchrony !== undefined || !slots.some(({ replicas }) => replicas.some(isMarked))) return state;
  return { ...state, assignments: withEntry(state.assignments, id, slots.map(withoutSet)) };
}

/**
 * Applies the table's mode in the commit that closes it for a restore, or that opens it after a restore or a promotion.
 * No client is writing then, so the first writes can wait for the sets' members.
 */
export function resetSynchrony(state: ClusterState, id: TableId): ClusterState {
  const record = state.tables.get(id);
  if (record === undefined || !state.assignments.has(id) || consensusOf(state, id) !== undefined) return state;
  const wanted = wantedModeOf(record);
  return wanted === "Consistent" ? state : withSynchrony(state, id, wanted === "Synchronous" ? "on" : undefined);
}
