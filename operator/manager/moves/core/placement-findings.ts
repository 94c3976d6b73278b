/**
 * Builds the findings about a table's placement, such as why it is not placed yet. Pure.
 * They are built here because they need the manager's metadata.
 */

import type { Finding } from "../../../../node/meta/api/findings-api.ts";
import { makeFinding } from "../../../diagnosis/finding.ts";
import type { Reason } from "../../../diagnosis/reasons.ts";
import { type ClusterState, isAwaitingSource, type TableRecord } from "../../core/cluster-state.ts";
import { placementBlocker } from "../../core/plan.ts";
import { nameBeforeLoss } from "../../recovery/core/adopt-topology.ts";

/**
 * Returns the findings about the table's placement, such as why it is not placed yet.
 * @param nowMs milliseconds since 1970.
 */
export function findPlacementFaults(state: ClusterState, record: TableRecord, nowMs: number): Finding[] {
  const { id, name } = record.table;
  const findings: Finding[] = [];
  const add = (reason: Reason, predicate: string, text: string) =>
    findings.push(makeFinding(reason, { title: `Table ${name} ${predicate}`, text, tables: [name] }));
  const placed = state.assignments.get(id);
  const blocker =
    placed === undefined && !isAwaitingSource(record) ? placementBlocker(state, record, nowMs) : undefined;
  if (blocker !== undefined) add("TableNotPlaced", "is not placed yet", blocker);
  const formerName = nameBeforeLoss(name);
  if (formerName !== undefined) {
    const text = `has the data that ${formerName} had before the metadata was restored from a backup (docs/operations/metadata.md)`;
    add("TableRenamed", `has the former data of ${formerName}`, text);
  }
  return findings;
}
