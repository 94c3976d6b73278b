/**
 * Makes the target of a restore `Together` if its source is, and its spec names no `leaders`
 * (docs/formats/metadata.md, "Closing a table for a restore"). Pure.
 *
 * The empty table is replaced by one with a new id, which the planner then places. Moving its replicas instead would not work
 * for a consistent table. The new id also keeps the former leaders from accepting any of the restore's writes.
 */

import type { RequestedSpec } from "../../../../node/meta/api/manager-api.ts";
import { type TableId, tableId } from "../../../../node/meta/ids.ts";
import { type ClusterState, comingEpoch, type TableRecord, withEntry, withoutTable } from "../../core/cluster-state.ts";
import { awaitsRestore } from "./marks.ts";

/** Whether the table takes `leaders` from the source of its unfinished restore. */
export function followsSource(record: TableRecord): boolean {
  return awaitsRestore(record) && record.spec.leaders === undefined;
}

/** Replaces the table, unless it does not follow its source. The caller must have checked that it has no keys. */
export function replaceWithTogether(state: ClusterState, formerId: TableId): ClusterState {
  const former = state.tables.get(formerId);
  if (former === undefined || !followsSource(former)) return state;
  const id = tableId(state.counters.nextTableId);
  const record: TableRecord = {
    ...former,
    credentialsEpoch: comingEpoch(state),
    spec: { ...former.spec, leaders: "Together" },
    table: { ...former.table, id, leaders: "Together" },
  };
  const rest = withoutTable(state, formerId);
  return { ...rest, counters: { ...state.counters, nextTableId: id + 1 }, tables: withEntry(rest.tables, id, record) };
}

/** Keeps the stored `leaders` during a restore, because a request without the field may predate the source's report. */
export function withSourceLeaders(requested: RequestedSpec, current: TableRecord | undefined): RequestedSpec {
  const leaders = current && awaitsRestore(current) ? current.spec.leaders : undefined;
  return leaders && requested.leaders === undefined ? { ...requested, leaders } : requested;
}
