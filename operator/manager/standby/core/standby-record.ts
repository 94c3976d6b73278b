/**
 * Updates of a standby's record, used both for replicator reports and for metadata recovery from the nodes. Pure.
 * Invariant: a promotion is kept if either the metadata or the nodes record it, and nothing else opens a standby for writes.
 */

import { splitKeysOf } from "../../../../node/meta/tables/split-keys.ts";
import type { TopologyTable } from "../../../../node/meta/topology/topology.ts";
import { DEFAULT_SLOTS } from "../../../api/v1alpha1/table/distribution.ts";
import { isAwaitingSource, type TableRecord } from "../../core/cluster-state.ts";

type Layout = Pick<TopologyTable, "slots" | "hashSeed" | "firstKeys" | "leaders" | "orderedKeys">;

/** Applies a layout to a table that is not placed yet. The table then no longer waits for its source. */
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
    // The table was promoted after the metadata backup, so take `consistency` and `quota` from the nodes' topology.
    // A standby restricts both fields, and they may have changed since the promotion.
    const later = table.standby && { consistency: found.consistency, quota: found.quota };
    return asPromoted({ ...record, spec: { ...spec, ...later }, table: { ...table, ...later } });
  }
  if (found.standby === undefined || found.standby === table.standby) return record;
  return { ...record, table: { ...table, standby: found.standby } };
}

/**
 * Matches a table that was declared before the nodes reported against the table of the same name in their topology.
 * If both are the same standby, promoted or not, returns the declared record with the found layout. Otherwise returns undefined.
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
