/**
 * Gives the target table of a restore (`spec.restore`) the archived table's hash seed, so that whole slots can be copied. Pure.
 * The seed is part of a table's identity, so the table also gets a new id. The nodes then drop the empty replicas of the old id.
 * The table keeps its spec, users and restore state.
 */

import type { SeedSource } from "../../../../node/meta/api/backup-api.ts";
import { type TableId, tableId } from "../../../../node/meta/ids.ts";
import { findCopyBlocker, RESTORE_COPY_LEVEL } from "../../../../node/meta/tables/restore-copies.ts";
import { type ClusterState, type TableRecord, withEntry, withoutTable } from "../../core/cluster-state.ts";
import { awaitsRestore } from "./marks.ts";

/**
 * Checks whether a restore could copy whole slots from `source` into this table, once the table has the source's hash seed.
 * Returns undefined if it could. Otherwise returns the reason, as a phrase such as "is older than its source".
 */
export function findSeedBlocker(state: ClusterState, record: TableRecord, source: SeedSource): string | undefined {
  if (state.settings.featureLevel < RESTORE_COPY_LEVEL) return `needs feature level ${RESTORE_COPY_LEVEL} for copies`;
  if (!awaitsRestore(record)) return "does not wait for a restore of spec.restore";
  // Refuse a source whose table id this cluster has not reached yet, as can happen after a metadata restore.
  // The restored table gets the next free id. If that were the source's id, the two would share a folder in the archive.
  if (source.clusterId === state.clusterId && source.id >= state.counters.nextTableId)
    return "is older than its source";
  return findCopyBlocker({ ...record.table, hashSeed: source.hashSeed }, source);
}

/**
 * Prepares a table for a restore by giving it the source table's hash seed and a new id.
 * Changes nothing if the table no longer exists, already has that seed, or is refused by `findSeedBlocker`.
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
 * Whether `before` and `after` are the same table, to which `takeSeed` has given a new id for a restore.
 * A table that was deleted and recreated under the same name does not match, because its `createdMs` differs.
 */
export function hasTakenSeed(before: TableRecord, after: TableRecord): boolean {
  return awaitsRestore(before) && before.table.name === after.table.name && before.createdMs === after.createdMs;
}
