/** Who votes in a slot of a consistent table (docs/decisions/0037-consistent-tables.md). */

import type { TableId } from "./ids.ts";
import type { Replica, SlotAssignment, Topology } from "./topology.ts";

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
