/**
 * Builds the moment of a named backup: the log position of each slot, as the slot leaders report it. Pure.
 * Invariants: a moment covers every slot of its tables, and comes from a single round of queries.
 * It is recorded once, and never changes.
 */

import {
  ARCHIVE_LOST,
  type BackupProblem,
  type BackupStatus,
  type StoredBackup,
} from "../../../../node/meta/api/backup-api.ts";
import {
  type BackupMoment,
  comparePositions,
  encodePositions,
  type RecordedTable,
  type SlotPosition,
} from "../../../../node/meta/api/backup-moment.ts";
import type { AnswerOf } from "../../../../node/meta/api/insight-relay.ts";
import type { TableId } from "../../../../node/meta/ids.ts";
import type { TopologyTable } from "../../../../node/meta/topology/topology.ts";
import { type ClusterState, withEntry } from "../../core/cluster-state.ts";

/**
 * The size limit of a backup's log positions, which must fit into one transaction of the metadata store.
 * A slot takes 3 to 10 bytes.
 */
const MAX_MOMENT_BYTES = 768 * 1024;
/** The size limit for the stored log positions of all pending backups together. */
const MAX_MOMENTS_BYTES = 2 * 1024 * 1024;
/** The estimated size of a table's id, hash seed and name as JSON. */
const TABLE_BYTES = 160;

/** Where each slot's log ends, by table and slot number. */
export type LogEnds = ReadonlyMap<TableId, ReadonlyMap<number, SlotPosition & { readonly nowMs: number }>>;

/**
 * Whether the named backup still waits for the manager to record its `moment`, the log position of every slot.
 * Meanwhile, the archiver must not choose a time for the backup by itself.
 */
export function lacksMoment({ moment, timeMs }: StoredBackup): boolean {
  return moment === undefined && timeMs === undefined;
}

export function listTablesOf({ tables }: ClusterState, backup: StoredBackup): TopologyTable[] {
  const all = [...tables.values()].map(({ table }) => table);
  return all.filter(({ name, isArchived }) => isArchived && (backup.tables?.includes(name) ?? true));
}

/**
 * Returns the problem `BaseCopyRunning` if one of `tables` has no base copy in the archive yet, and otherwise undefined.
 * A named backup must wait for that copy, because no earlier moment can be restored.
 */
export function findFirstCopy(
  tables: readonly Pick<TopologyTable, "id">[],
  status: BackupStatus | undefined,
): BackupProblem | undefined {
  if (status?.health !== "starting" && status?.problem?.reason !== ARCHIVE_LOST) return undefined;
  const uncopied = status.tables.find(({ id, windows }) => windows.length === 0 && tables.some((one) => one.id === id));
  return uncopied && { reason: "BaseCopyRunning", message: `table ${uncopied.name} has no base copy yet` };
}

/**
 * Merges the log positions that the nodes reported.
 * If two nodes report a slot because its leader changed, the later position wins.
 */
export function joinLogEnds(answers: Iterable<AnswerOf<"positions">>): LogEnds {
  const ends = new Map<TableId, Map<number, SlotPosition & { readonly nowMs: number }>>();
  for (const { slots } of answers) {
    for (const [table, slot, term, index, nowMs] of slots) {
      const ofTable = ends.getOrInsertComputed(table, () => new Map());
      const rival = ofTable.get(slot);
      if (rival === undefined || comparePositions(rival, { term, index }) < 0)
        ofTable.set(slot, { term, index, nowMs });
    }
  }
  return ends;
}

export function makeMoment(tables: readonly TopologyTable[], ends: LogEnds): BackupMoment | BackupProblem {
  const recorded: RecordedTable[] = [];
  let timeMs = Number.MAX_SAFE_INTEGER;
  for (const { id, name, hashSeed, slots } of tables) {
    const positions: SlotPosition[] = [];
    for (let slot = 0; slot < slots; slot++) {
      const end = ends.get(id)?.get(slot);
      if (end === undefined)
        return { reason: "LeaderUnreachable", message: `no leader of slot ${slot} of table ${name} answers` };
      positions.push(end);
      timeMs = Math.min(timeMs, end.nowMs);
    }
    recorded.push({ id, hashSeed, name, positions: encodePositions(positions) });
  }
  return { timeMs, tables: recorded };
}

function sizeOf(moment: BackupMoment | undefined): number {
  return moment?.tables.reduce((sum, { positions }) => sum + TABLE_BYTES + positions.length, 0) ?? 0;
}

/** Returns a problem if storing this moment would exceed a size limit of the metadata. */
export function findLackOfRoom({ backups }: ClusterState, moment: BackupMoment): BackupProblem | undefined {
  const sizeBytes = sizeOf(moment);
  if (sizeBytes > MAX_MOMENT_BYTES)
    return { reason: "TooManySlots", message: "its tables have too many slots for one backup: name fewer tables" };
  const usedBytes = [...(backups?.values() ?? [])].reduce((sum, one) => sum + sizeOf(one.moment), 0);
  if (usedBytes + sizeBytes <= MAX_MOMENTS_BYTES) return undefined;
  const message = "too many earlier backups wait for the archiver: fix the archiver, or delete some of them";
  return { reason: "TooManyPending", message };
}

/**
 * Returns the state with `moment`, the slots' log positions, stored in the backup's record.
 * @param nowMs the manager's wall-clock time.
 */
export function recordMoment(
  state: ClusterState,
  { backup, moment, nowMs }: { readonly backup: StoredBackup; readonly moment: BackupMoment; readonly nowMs: number },
): ClusterState {
  const restoring = [...state.tables.values()].flatMap(({ table }) => (table.isRestoring ? table.name : []));
  const omitted = backup.tables === undefined && restoring.length > 0 ? { omittedTables: restoring } : {};
  const record = { ...backup, ...omitted, moment, timeMs: moment.timeMs, recordedMs: nowMs };
  return { ...state, backups: withEntry(state.backups ?? new Map(), backup.id, record) };
}
