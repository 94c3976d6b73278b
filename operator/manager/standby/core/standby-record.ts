/**
 * Updates a standby's record after a replicator's report, or when the metadata is recovered from the nodes. Pure.
 *
 * Invariants
 * - Only a promotion opens a standby for writes.
 * - Recovery never undoes a promotion that the restored metadata or a node's topology has recorded.
 */

import { splitKeysOf } from "../../../../node/meta/tables/split-keys.ts";
import type { TopologyTable } from "../../../../node/meta/topology/topology.ts";
import { DEFAULT_SLOTS } from "../../../api/v1alpha1/table/distribution.ts";
import { isAwaitingSource, type TableRecord } from "../../core/cluster-state.ts";

type Layout = Pick<TopologyTable, "slots" | "hashSeed" | "firstKeys" | "leaders" | "orderedKeys">;

/**
 * Sets a new standby's layout, such as its slot count and hash seed.
 * The standby has been waiting to learn the layout of its source table. Afterwards, its slots can be placed.
 */
export function withLayout(record: TableRecord, layout: Layout): TableRecord {
  const { slots, hashSeed, firstKeys, leaders, orderedKeys } = layout;
  const { standby, ...rest } = record;
  const { leaders: _leaders, ...spec } = record.spec;
  const ordered = (firstKeys ?? orderedKeys) && ({ orderedKeys: true } as const);
  return {
    ...rest,
    ...(standby?.source && { standby }),
    spec: {
      ...spec,
      slots,
      ...(leaders && { leaders }),
      ...ordered,
      ...(firstKeys && { splitKeys: splitKeysOf(firstKeys) }),
    },
    table: { ...record.table, slots, hashSeed, leaders, ...ordered, ...(firstKeys && { firstKeys }) },
  };
}

export function asPromoted(record: TableRecord): TableRecord {
  const { standby: _standby, ...table } = record.table;
  return { ...record, table: { ...table, isPromoted: true } };
}

/** Merges the table's standby state from the nodes' topology into a record of restored metadata. */
export function withFoundStandby(record: TableRecord, found: TopologyTable): TableRecord {
  const { table, spec } = record;
  if (table.isPromoted) return record;
  if (found.isPromoted) {
    // The standby was promoted after the metadata backup was taken. Its `consistency` and `quota` may have changed since, because
    // only standbys restrict these settings. So take both from the node's topology.
    const later = table.standby && { consistency: found.consistency, quota: found.quota };
    return asPromoted({ ...record, spec: { ...spec, ...later }, table: { ...table, ...later } });
  }
  if (found.standby === undefined || found.standby === table.standby) return record;
  return { ...record, table: { ...table, standby: found.standby } };
}

/**
 * Recognizes a standby that was declared again after a loss of metadata, before the nodes had reported that it exists.
 * `declared` is the new record, and `found` is the table of the same name in a node's topology. It may have been promoted.
 * If they are the same table, returns `declared` with the layout of `found`. Otherwise returns undefined.
 */
export function matchFoundStandby(declared: TableRecord, found: TopologyTable): TableRecord | undefined {
  const { standby, hashSeed, slots, firstKeys } = declared.table;
  const isMeant = standby
    ? (found.standby || found.isPromoted) && (isAwaitingSource(declared) || hashSeed === found.hashSeed)
    : // A standby's manifest may omit the slot count and split keys, and may still omit them after the promotion.
      // So a declared table with the default layout matches a promoted table of any layout.
      found.isPromoted && slots === DEFAULT_SLOTS && firstKeys === undefined;
  return isMeant ? withLayout(declared, { ...found, orderedKeys: undefined }) : undefined;
}
