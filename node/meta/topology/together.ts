/** Whether one transaction may have keys of all slots of a table. */

import type { TableId } from "../ids.ts";
import { NEW_COMMANDS_LEVEL } from "../protocol-version.ts";
import type { SlotAssignment, Topology } from "./topology.ts";

/**
 * Whether the table has `leaders: Together` and all its slots are on the same nodes.
 * Only then does a failover give them all one successor.
 * The slots' leaders may differ briefly during a hand-over. A transaction then waits for the hand-over to finish.
 */
export function isTogether({ tables, assignments, featureLevel }: Topology, table: TableId): boolean {
  if (tables.get(table)?.leaders !== "Together" || featureLevel < NEW_COMMANDS_LEVEL) return false;
  const slots = assignments.get(table) ?? [];
  const nodes = new Set(slots.slice(0, 1).flatMap(countedNodes));
  return slots.map(countedNodes).every((its) => its.length === nodes.size && its.every((node) => nodes.has(node)));
}

function countedNodes({ replicas }: SlotAssignment): string[] {
  return replicas.filter(({ isLearner }) => !isLearner).map(({ node }) => node);
}
