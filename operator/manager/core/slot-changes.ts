/** Finding and changing slots over all tables. Pure. What does not change stays the same object. */

import type { NodeId, ReplicaId, TableId } from "../../../node/meta/ids.ts";
import type { SlotAssignment } from "../../../node/meta/topology/topology.ts";
import type { ClusterState, Observations } from "./cluster-state.ts";
import { highestTerm } from "./plan.ts";

export interface PlacedSlot {
  readonly table: TableId;
  readonly index: number;
  readonly slot: SlotAssignment;
}

export function leaderNodeOf(slot: SlotAssignment): NodeId | undefined {
  return slot.replicas[slot.leader]?.node;
}

export function findSlots(state: ClusterState, isWanted: (slot: SlotAssignment) => boolean): PlacedSlot[] {
  const found: PlacedSlot[] = [];
  for (const [table, slots] of state.assignments) {
    slots.forEach((slot, index) => {
      if (isWanted(slot)) found.push({ table, index, slot });
    });
  }
  return found;
}

/** A table's slot numbers by their leader's node. When a zone fails, each of its nodes is looked up many times a second. */
const LED_INDEXES = new WeakMap<readonly SlotAssignment[], ReadonlyMap<NodeId | undefined, readonly number[]>>();

/** The slots whose leader is on one of the nodes, in order. Undefined stands for the slots without a leader. */
export function slotsLedBy(state: ClusterState, ...nodes: readonly (NodeId | undefined)[]): PlacedSlot[] {
  return [...state.assignments].flatMap(([table, slots]) => {
    const at = (index: number) => slots[index] as SlotAssignment;
    const led = LED_INDEXES.get(slots) ?? Map.groupBy(slots.keys(), (index) => leaderNodeOf(at(index)));
    LED_INDEXES.set(slots, led);
    return nodes
      .flatMap((node) => led.get(node) ?? [])
      .sort((a, b) => a - b)
      .map((index) => ({ table, index, slot: at(index) }));
  });
}

/**
 * The slots that the manager has assigned to it under a lease, so not those of consistent tables.
 * A table that is becoming consistent still counts, because its first election needs this leader.
 */
export function slotsAssignedTo(state: ClusterState, node: NodeId): PlacedSlot[] {
  return slotsLedBy(state, node).filter(({ slot }) => (slot.consensus ?? "joining") === "joining");
}

/** The state with each of the slots replaced by what `change` makes of it; undefined leaves a slot alone. */
export function changeSlots(
  state: ClusterState,
  slots: readonly PlacedSlot[],
  change: (placed: PlacedSlot) => SlotAssignment | undefined,
): ClusterState {
  const changed = new Map<TableId, SlotAssignment[]>();
  for (const placed of slots) {
    const after = change(placed) ?? placed.slot;
    if (after === placed.slot) continue;
    const copy = changed.get(placed.table) ?? [...(state.assignments.get(placed.table) ?? [])];
    copy[placed.index] = after;
    changed.set(placed.table, copy);
  }
  return changed.size === 0 ? state : { ...state, assignments: new Map([...state.assignments, ...changed]) };
}

/** The slot in a new term, without the marks of the old one; a move goes on. A `leader` that is undefined leaves it without one. */
export function ledBy(slot: SlotAssignment, leader: ReplicaId | undefined, observed: Observations): SlotAssignment {
  return {
    term: Math.max(slot.term, highestTerm(slot, observed)) + 1,
    leader: slot.replicas.findIndex(({ id }) => id === leader),
    replicas: slot.replicas.map((replica) => (replica.id === leader ? { id: leader, node: replica.node } : replica)),
    ...(slot.move && { move: slot.move }),
    ...(slot.consensus && { consensus: slot.consensus }),
  };
}
