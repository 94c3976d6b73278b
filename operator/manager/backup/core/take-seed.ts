/**
 * Assigns the source table's hash seed to a table that is waiting for its `spec.restore`. Pure.
 * Invariant: the seed of a table id never changes, because id and seed together identify a table.
 * The table therefore gets a new id, and nodes drop its empty replicas. It keeps its spec, users and restore state.
 */

import type { SeedSource } from "../../../../node/meta/api/backup-api.ts";
import { type TableId, tableId } from "../../../../node/meta/ids.ts";
import { findCopyBlocker, RESTORE_COPY_LEVEL } from "../../../../node/meta/tables/restore-copies.ts";
import { type ClusterState, type TableRecord, withEntry, withoutTable } from "../../core/cluster-state.ts";
import { awaitsRestore } from "./marks.ts";

/**
 * Returns the reason why a restore cannot copy the source table's slots into this table, or undefined if it can.
 * It assumes that the table takes the source's hash seed. The reason continues a sentence that begins with "the table".
 */
export function findSeedBlocker(state: ClusterState, record: TableRecord, source: SeedSource): string | undefined {
  if (state.settings.featureLevel < RESTORE_COPY_LEVEL) return `needs feature level ${RESTORE_COPY_LEVEL} for copies`;
  if (!awaitsRestore(record)) return "does not wait for a restore of spec.restore";
  // Refuse a source whose id this metadata has not issued yet, as happens after a metadata restore.
  // The table could get that same id, and both tables would then share a folder of the archive.
  if (source.clusterId === state.clusterId && source.id >= state.counters.nextTableId)
    return "is older than its source";
  return findCopyBlocker({ ...record.table, hashSeed: source.hashSeed }, source);
}

/**
 * Gives the table the source's hash seed and a new id. Changes nothing if the table is gone, already has the seed, or has a
 * blocker.
 */
export function takeSeed(state: ClusterState, id: TableId, source: SeedSource): ClusterState {
  const record = state.tables.get(id);
  const { hashSeed } = source;
  if (record === undefined || record.table.hashSeed === hashSeed || findSeedBlocker(state, record, source))
    return state;
  const table = { ...record.table, id: tableId(state.counters.nextTableId), hashSeed };
  const rest = withoutTable(state, id);
  return {
    ...rest,
    counters: { ...state.counters, nextTableId: table.id + 1 },
    tables: withEntry(rest.tables, table.id, { ...record, table }),
  };
}

/**
 * Whether `after` is the result of applying `takeSeed` to `before`.
 * A table that was deleted and recreated does not match, because its `createdMs` differs.
 */
export function hasTakenSeed(before: TableRecord, after: TableRecord): boolean {
  return awaitsRestore(before) && before.table.name === after.table.name && before.createdMs === after.createdMs;
}
