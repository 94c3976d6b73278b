/**
 * Makes the moment of a named backup from the leaders' answers. Pure.
 * Invariants: a moment has every slot of its tables, from one round of questions. It is recorded once, and never changes.
 */

import type { BackupProblem, BackupStatus, StoredBackup } from "../../../../node/meta/api/backup-api.ts";
import {
  BACKUP_POSITIONS_LEVEL,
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

/** One moment must fit into a transaction of the store. A slot takes 3 to 10 bytes. */
const MAX_MOMENT_BYTES = 768 * 1024;
/** The moments of all pending backups together. */
const MAX_MOMENTS_BYTES = 2 * 1024 * 1024;
/** A table's id, hash seed and name as JSON. */
const TABLE_BYTES = 160;

/** By table and slot. */
export type LogEnds = ReadonlyMap<TableId, ReadonlyMap<number, SlotPosition & { readonly nowMs: number }>>;

/** Whether the backup has no moment, and the archiver must not choose one. */
export function lacksMoment({ settings }: ClusterState, { moment, timeMs }: StoredBackup): boolean {
  return settings.featureLevel >= BACKUP_POSITIONS_LEVEL && moment === undefined && timeMs === undefined;
}

export function listTablesOf({ tables }: ClusterState, backup: StoredBackup): TopologyTable[] {
  const all = [...tables.values()].map(({ table }) => table);
  return all.filter(({ name, isArchived }) => isArchived && (backup.tables?.includes(name) ?? true));
}

/** A base copy that is made after the moment cannot restore it. */
export function findFirstCopy(
  tables: readonly TopologyTable[],
  status: BackupStatus | undefined,
): BackupProblem | undefined {
  if (status?.health !== "starting") return undefined;
  const uncopied = status.tables.find(({ id, windows }) => windows.length === 0 && tables.some((one) => one.id === id));
  return uncopied && { reason: "BaseCopyRunning", message: `table ${uncopied.name} has no base copy yet` };
}

/** If a slot changed its leader during the round, the later position counts. */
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

/** Why the metadata cannot take this moment. */
export function findLackOfRoom({ backups }: ClusterState, moment: BackupMoment): BackupProblem | undefined {
  const sizeBytes = sizeOf(moment);
  if (sizeBytes > MAX_MOMENT_BYTES)
    return { reason: "TooManySlots", message: "its tables have too many slots for one backup: name fewer tables" };
  const usedBytes = [...(backups?.values() ?? [])].reduce((sum, one) => sum + sizeOf(one.moment), 0);
  if (usedBytes + sizeBytes <= MAX_MOMENTS_BYTES) return undefined;
  const message = "too many earlier backups wait for the archiver: fix the archiver, or delete some of them";
  return { reason: "TooManyPending", message };
}

/** @param nowMs by the manager's clock. */
export function recordMoment(
  state: ClusterState,
  { backup, moment, nowMs }: { readonly backup: StoredBackup; readonly moment: BackupMoment; readonly nowMs: number },
): ClusterState {
  const restoring = [...state.tables.values()].flatMap(({ table }) => (table.isRestoring ? table.name : []));
  const omitted = backup.tables === undefined && restoring.length > 0 ? { omittedTables: restoring } : {};
  const record = { ...backup, ...omitted, moment, timeMs: moment.timeMs, recordedMs: nowMs };
  return { ...state, backups: withEntry(state.backups ?? new Map(), backup.id, record) };
}
