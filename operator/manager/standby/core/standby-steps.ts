/**
 * Applies a replicator's report to the metadata (docs/formats/metadata.md, "Standby tables"). Pure.
 *
 * Invariants
 * 1. A standby takes its layout from the first reported source table that matches its spec. The layout never changes after that.
 * 2. A standby is promoted only if its spec requests it. The promotion happens in a single epoch, and is permanent.
 */

import { dropAbsent } from "../../../../node/base/plain-data.ts";
import { countOf } from "../../../../node/base/text/count-of.ts";
import { tagOfPromotion } from "../../../../node/meta/api/promotion-tag.ts";
import type { StandbyProblem, StandbyReport, StandbySource } from "../../../../node/meta/api/standby-api.ts";
import type { TableId } from "../../../../node/meta/ids.ts";
import { findLayoutFault } from "../../../../node/meta/topology/codec.ts";
import { markTables } from "../../backup/core/marks.ts";
import {
  type ClusterState,
  comingEpoch,
  isAwaitingSource,
  type TableRecord,
  withEntry,
} from "../../core/cluster-state.ts";
import { roomFault } from "../../core/desired-state.ts";
import { resetSynchrony } from "../../in-sync/core/table-mode.ts";
import { findRangeSizeFault } from "../../tables/core/range-limits.ts";
import { asPromoted, withLayout } from "./standby-record.ts";
import { findShapeMismatch } from "./standby-spec.ts";

const REQUEST_CHANGED: StandbyProblem = {
  reason: "RequestChanged",
  message:
    "The promotion was changed after its last step had begun, so the table has the moment of the earlier request, and may have its expiries. " +
    "To get the other moment, restore it into a new table.",
};

export interface ReportOutcome {
  readonly state: ClusterState;
  /** Why the manager rejected the source table that the replicator reported. */
  readonly problem?: StandbyProblem;
}

interface Heard {
  readonly report: StandbyReport;
  /** Milliseconds since 1970. */
  readonly nowMs: number;
}

/** Applies a replicator's report. Returns the same state if the report changes nothing. */
export function applyReport(state: ClusterState, id: TableId, { report, nowMs }: Heard): ReportOutcome {
  const record = state.tables.get(id);
  if (record?.table.standby === undefined) return { state };
  const { source } = report;
  if (isAwaitingSource(record)) return source === undefined ? { state } : takeShape(state, record, source);
  const problem = source && findOtherSource(record, source);
  const isSourceLost = source !== undefined && problem === undefined && record.standby?.source === undefined;
  const sourced = isSourceLost ? withSource(record, source) : record;
  const next = advance(sourced, { report, nowMs });
  return { state: next === record ? state : resetSynchrony(withRecord(state, next), id), ...(problem && { problem }) };
}

function advance(record: TableRecord, { report, nowMs }: Heard): TableRecord {
  const { promoted, promotionTag, isFilled } = report;
  const wanted = record.spec.replicaOf?.promote;
  if (promoted !== undefined && wanted !== undefined) {
    const isOtherRequest = promotionTag !== undefined && promotionTag !== tagOfPromotion(wanted);
    const outcome = { ...(isOtherRequest && { shortfall: REQUEST_CHANGED }), ...promoted, atMs: nowMs };
    return { ...asPromoted(record), standby: { ...record.standby, promoted: outcome } };
  }
  const standby = isFilled ? "following" : "filling";
  if (isFilled === undefined || standby === record.table.standby) return record;
  return { ...record, table: { ...record.table, standby } };
}

function takeShape(state: ClusterState, record: TableRecord, source: StandbySource): ReportOutcome {
  const refuse = (message: string): ReportOutcome => ({ state, problem: { reason: "ShapeMismatch", message } });
  const shape = record.spec.replicaOf?.shape;
  const isTogether = (shape?.leaders ?? source.leaders) === "Together";
  const unusable = findLayoutFault({ ...record.table, slots: source.slots, firstKeys: source.firstKeys });
  if (unusable)
    return refuse(`the archive's description of the source is damaged: ${unusable.field} ${unusable.message}`);
  if (source.keyCount !== record.table.keyCount) {
    const [has, own] = [source.keyCount ?? "Exact", record.table.keyCount ?? "Exact"];
    const remedy = `delete this table, and create it again with keyCount: ${has}. To change keyCount, restore a backup into a new table`;
    return refuse(
      `spec.keyCount: the source has ${has}, not ${own}. A standby must count as its source does: ${remedy}`,
    );
  }
  const laidOut = withLayout(record, { ...source, leaders: isTogether ? "Together" : undefined });
  const shaped = { ...withSource(laidOut, source), credentialsEpoch: comingEpoch(state) };
  const mismatch = findShapeMismatch(shape, shaped.spec);
  if (mismatch) {
    const remedy = "delete this table, and create it again without that field";
    return refuse(
      `spec.${mismatch.field}: the source has ${mismatch.has}. A standby takes its shape from its source: ${remedy}`,
    );
  }
  if (shaped.spec.splitKeys && shaped.spec.clientRouting === "Redirect")
    return refuse(
      "spec.clientRouting: the source has distribution Range, which cannot redirect: use Forward or Standalone",
    );
  const tooLarge = findRangeSizeFault(state, shaped.table) ?? roomFault(state, shaped)?.message;
  if (tooLarge !== undefined)
    return refuse(`this cluster has no room for the source's ${countOf(source.slots, "slot")}: ${tooLarge}`);
  return { state: withRecord(state, shaped) };
}

function withSource(record: TableRecord, { clusterId, folder, leaders, orderedKeys }: StandbySource): TableRecord {
  return { ...record, standby: { source: { clusterId, folder, ...dropAbsent({ leaders, orderedKeys }) } } };
}

function findOtherSource({ table, standby }: TableRecord, source: StandbySource): StandbyProblem | undefined {
  const { clusterId, folder } = standby?.source ?? source;
  if (source.hashSeed === table.hashSeed && source.clusterId === clusterId && source.folder === folder)
    return undefined;
  const message =
    `the replicator reads ${source.folder} of cluster ${source.clusterId}, which is not the table that filled this standby: ` +
    "promote the standby, or delete it and create it again";
  return { reason: "SourceChanged", message };
}

/**
 * Puts the table's record into the state, and recomputes `isArchived`.
 * Standbys are not archived, so this makes archiving start in the same epoch as a promotion.
 */
function withRecord(state: ClusterState, record: TableRecord): ClusterState {
  return markTables({ ...state, tables: withEntry(state.tables, record.table.id, record) });
}
