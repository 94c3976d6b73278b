/**
 * Sets the `isArchived` and `isRestoring` flags (marks) of tables, and applies the steps of a restore. Pure.
 *
 * Invariants
 * 1. A table with `spec.restore` gets `isRestoring` before it is placed, and keeps it until a restore ends.
 *    After that, `spec.restore` never sets the flag again.
 * 2. Standbys and tables that are being restored are not archived.
 */

import type { RestoreProgress, RestoreStepReply } from "../../../../node/meta/api/backup-api.ts";
import type { TableSpec } from "../../../../node/meta/api/manager-api.ts";
import type { TopologyTable } from "../../../../node/meta/topology/topology.ts";
import { type ClusterState, type TableRecord, withEntry } from "../../core/cluster-state.ts";
import { resetSynchrony } from "../../in-sync/core/table-mode.ts";

/**
 * Whether the stored spec of the cluster is known to be up to date.
 * After the metadata was rebuilt or restored, this returns false until the spec is declared again.
 */
export function isDesiredCurrent({ settings: { desired, moves } }: ClusterState): boolean {
  return desired !== undefined && desired.owner !== "" && !moves?.stale?.includes("cluster");
}

/** Sets `isArchived` and `isRestoring` on every table as the desired state requires. */
export function markTables(state: ClusterState): ClusterState {
  const backup = state.settings.desired?.spec.backup;
  const names = backup?.tables && new Set(backup.tables);
  const isCurrent = isDesiredCurrent(state);
  let tables: Map<TopologyTable["id"], TableRecord> | undefined;
  for (const [id, record] of state.tables) {
    const { table } = record;
    const isRestoring = table.isRestoring === true || awaitsRestore(record);
    const isWanted = backup !== undefined && (names?.has(table.name) ?? true);
    // After a metadata restore, the stored spec may be too old to ask for this table's backup. So do not stop archiving a table
    // until the spec is current. Stopping by mistake would make followers drop log entries that the archive needs.
    const isArchived = !isRestoring && !table.standby && (isWanted || (!isCurrent && table.isArchived === true));
    const marked = withMarks(record, { isArchived, isRestoring });
    if (marked === record) continue;
    tables ??= new Map(state.tables);
    tables.set(id, marked);
  }
  return tables === undefined ? state : { ...state, tables };
}

/** Whether the spec asks for a restore that has not finished. */
export function awaitsRestore({ spec, restore }: TableRecord): boolean {
  return spec.restore === true && !restore?.isFinished;
}

/**
 * Sets or clears `isArchived` and `isRestoring` in a record of restored metadata, to match `found`.
 * `found` is the same table in a node's topology, which is newer than that metadata.
 */
export function withFoundMarks(record: TableRecord, found: TopologyTable): TableRecord {
  // Ignore `isRestoring` in the node's topology if the metadata already records the end of the restore.
  // Otherwise a late report would close the table to clients again.
  const isRestoring = found.isRestoring === true && restoreStateOf(record) !== "restored";
  const marked = withMarks(record, { isArchived: found.isArchived === true, isRestoring });
  return !isRestoring && awaitsRestore(record) ? { ...marked, restore: { isFinished: true } } : marked;
}

/**
 * Checks `spec.restore`, which must not be added to a table that is already placed.
 * Returns undefined to refuse the spec, and otherwise the table's record.
 *
 * A table that was recovered from the nodes is exempt, because its lost spec may have had the field all along.
 * Its restore is marked as finished, so that the table stays open to clients.
 */
export function acceptRestoreSpec(state: ClusterState, record: TableRecord, spec: TableSpec): TableRecord | undefined {
  const isAdded = spec.restore === true && record.spec.restore === undefined;
  if (!isAdded || restoreStateOf(record) !== "none" || !state.assignments.has(record.table.id)) return record;
  return record.owner === "" ? { ...record, restore: { isFinished: true } } : undefined;
}

export function restoreStateOf(record: TableRecord): RestoreStepReply["state"] {
  if (record.table.isRestoring || awaitsRestore(record)) return "restoring";
  return record.restore?.isFinished ? "restored" : "none";
}

/**
 * Sets `isRestoring`, which closes the table to clients and lets the restore write to it.
 * A read-only table must not be written to, so it is returned unchanged.
 * The caller must have checked that the table has no keys.
 */
export function beginRestore(record: TableRecord): TableRecord {
  if (record.table.isRestoring || record.table.readOnly) return record;
  return { ...withMarks(record, { isArchived: false, isRestoring: true }), restore: withoutReport(record) };
}

/**
 * Stores a restore's report if it describes a failure, so that the next leading manager knows about the failure.
 * A later report without a failure removes the stored report. Ordinary progress is not stored.
 */
export function noteRestoreReport(record: TableRecord, progress: RestoreProgress, nowMs: number): TableRecord {
  const stored = record.restore?.progress?.problem;
  if (!record.table.isRestoring || stored?.message === progress.problem?.message) return record;
  const report = progress.problem && { progress, reportedMs: nowMs };
  return { ...record, restore: { ...withoutReport(record), ...report } };
}

export function endRestore(record: TableRecord, progress: RestoreProgress | undefined, nowMs: number): TableRecord {
  if (!record.table.isRestoring) return record;
  const restore = { isFinished: true, finishedMs: nowMs, progress, reportedMs: nowMs } as const;
  return { ...withMarks(record, { isArchived: false, isRestoring: false }), restore };
}

/** Reopens a table to clients after PKRESTORE BEGIN has closed it. A table that waits for its `spec.restore` stays closed. */
export function abortRestore(record: TableRecord): TableRecord {
  if (!record.table.isRestoring || awaitsRestore(record)) return record;
  return { ...withMarks(record, { isArchived: false, isRestoring: false }), restore: withoutReport(record) };
}

/** Applies a restore step to one table, and then updates its `isArchived` flag and its mode. */
export function withRestoreStep(
  state: ClusterState,
  id: TopologyTable["id"],
  step: (record: TableRecord) => TableRecord,
): ClusterState {
  const record = state.tables.get(id);
  const next = record && step(record);
  if (next === undefined || next === record) return state;
  const marked = markTables({ ...state, tables: withEntry(state.tables, id, next) });
  return next.table.isRestoring === record?.table.isRestoring ? marked : resetSynchrony(marked, id);
}

function withoutReport({ restore }: TableRecord): TableRecord["restore"] {
  return restore?.isFinished && { isFinished: true, finishedMs: restore.finishedMs };
}

function withMarks(record: TableRecord, marks: Record<"isArchived" | "isRestoring", boolean>): TableRecord {
  const { isArchived = false, isRestoring = false } = record.table;
  if (isArchived === marks.isArchived && isRestoring === marks.isRestoring) return record;
  const { isArchived: _archived, isRestoring: _restoring, ...unmarked } = record.table;
  const table: TopologyTable = {
    ...unmarked,
    ...(marks.isArchived && { isArchived: true }),
    ...(marks.isRestoring && { isRestoring: true }),
  };
  return { ...record, table };
}
