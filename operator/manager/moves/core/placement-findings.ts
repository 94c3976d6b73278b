/**
 * Builds the findings about a table's placement, such as why it is not placed yet. Pure.
 * They are built here because they need the manager's metadata.
 */

import type { Finding } from "../../../../node/meta/api/findings-api.ts";
import { FAILOVER_LEVEL } from "../../../../node/meta/protocol-version.ts";
import type { SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { makeFinding } from "../../../diagnosis/finding.ts";
import type { Reason } from "../../../diagnosis/reasons.ts";
import { type ClusterState, isAwaitingSource, type TableRecord, usableNodes } from "../../core/cluster-state.ts";
import { placementBlocker } from "../../core/plan.ts";
import { nameBeforeLoss } from "../../recovery/core/adopt-topology.ts";

/**
 * Returns the findings about the table's placement, such as why it is not placed yet.
 * @param nowMs milliseconds since 1970.
 */
export function findPlacementFaults(state: ClusterState, record: TableRecord, nowMs: number): Finding[] {
  const { id, name, replicas } = record.table;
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
  // The remaining findings are for clusters below FAILOVER_LEVEL, which cannot move replicas.
  // At higher levels, the move planner reports these problems.
  if (placed === undefined || state.settings.featureLevel >= FAILOVER_LEVEL) return findings;
  const usable = usableNodes(state).length;
  if (replicas > usable)
    add(
      "MovesNotSupported",
      "lacks replicas",
      `wants ${replicas} replicas of each slot, but there are ${usable} nodes`,
    );
  const unused = countUnusedNodes(state, placed);
  if (unused > 0) {
    const text = `nodes without a replica of it: ${unused}; existing data is not moved to new nodes before feature level ${FAILOVER_LEVEL}`;
    add("MovesNotSupported", "does not use all nodes", text);
  }
  return findings;
}

/** Counts the nodes without a replica of the table. Returns 0 if the table has fewer slots than there are nodes. */
function countUnusedNodes(state: ClusterState, slots: readonly SlotAssignment[]): number {
  const nodes = usableNodes(state);
  if (slots.length < nodes.length) return 0;
  const holding = new Set(slots.flatMap(({ replicas }) => replicas.map(({ node }) => node)));
  return nodes.filter(({ id }) => !holding.has(id)).length;
}
