/** Decides whether a table currently allows transactions that span its slots. */

import type { TableId } from "../ids.ts";
import type { SlotAssignment, Topology } from "./topology.ts";

/**
 * Whether the table has `leaders: Together` and all its slots have their replicas on the same nodes.
 * Transactions across slots need this, because only then can a failover move all slots to the same new leader.
 * The result stays true while a hand-over briefly gives the slots different leaders.
 * A transaction waits for that hand-over to finish.
 */
export function isTogether({ tables, assignments }: Topology, table: TableId): boolean {
  if (tables.get(table)?.leaders !== "Together") return false;
  const slots = assignments.get(table) ?? [];
  const nodes = new Set(slots.slice(0, 1).flatMap(countedNodes));
  return slots.map(countedNodes).every((its) => its.length === nodes.size && its.every((node) => nodes.has(node)));
}

function countedNodes({ replicas }: SlotAssignment): string[] {
  return replicas.filter(({ isLearner }) => !isLearner).map(({ node }) => node);
}
