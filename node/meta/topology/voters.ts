/** Who votes in a slot of a consistent table (docs/decisions/0037-consistent-tables.md). */

import type { TableId } from "../ids.ts";
import type { Replica, SlotAssignment, Topology } from "./topology.ts";

/**
 * When an administrator accepts data loss in a consistent slot, the manager raises the slot's term by more than this.
 * A replica that returns later recognizes from such a jump that a loss was accepted.
 */
export const MIN_TERM_LEAP = 500;

/** Whether the table's replicas elect their leaders now, whatever its `consistency` asks for. */
export function isConsistent({ assignments }: Topology, table: TableId): boolean {
  return assignments.get(table)?.[0]?.consensus !== undefined;
}

export function votersOf({ replicas }: SlotAssignment): readonly Replica[] {
  return replicas.filter(({ isLearner }) => !isLearner);
}

export function majorityOf(voterCount: number): number {
  return (voterCount >> 1) + 1;
}
