/** Finds and changes slots across all tables. Pure. Unchanged values keep their object identity. */

import type { NodeId, ReplicaId, TableId } from "../../../node/meta/ids.ts";
import type { SlotAssignment } from "../../../node/meta/topology/topology.ts";
import { asLearned, withLeaderMarked } from "../in-sync/core/set-marks.ts";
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

/**
 * A cache of each table's slot numbers, grouped by the leader's node.
 * It avoids scanning all slots during a zone failure, when the slots of each failed node are looked up many times a second.
 */
const LED_INDEXES = new WeakMap<readonly SlotAssignment[], ReadonlyMap<NodeId | undefined, readonly number[]>>();

/** The slots led by any of `nodes`, in order. Pass undefined as a node to get the slots without a leader. */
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
 * Returns the slots that the node leads because the manager appointed it. These need a lease, and a failover if the node fails.
 * They are its slots of asynchronous tables, and of tables that are still being made consistent (`joining`).
 * A `joining` slot cannot elect another leader by itself, because its first election needs this node's vote.
 */
export function slotsAssignedTo(state: ClusterState, node: NodeId): PlacedSlot[] {
  return slotsLedBy(state, node).filter(({ slot }) => (slot.consensus ?? "joining") === "joining");
}

/** Returns the state with `change` applied to each of `slots`. A slot is unchanged if `change` returns undefined. */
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

/**
 * Starts a new term of the slot under `leader`, or without a leader if that is undefined.
 * Fields of the old term, such as `successor`, are cleared. A running move continues.
 * If the in-sync set has members, the leader becomes one, so it must have every acknowledged write.
 */
export function ledBy(slot: SlotAssignment, leader: ReplicaId | undefined, observed: Observations): SlotAssignment {
  return withLeaderMarked({
    term: Math.max(slot.term, highestTerm(slot, observed)) + 1,
    leader: slot.replicas.findIndex(({ id }) => id === leader),
    replicas: slot.replicas.map((replica) => (replica.id === leader ? asLearned(replica) : replica)),
    ...(slot.move && { move: slot.move }),
    ...(slot.consensus && { consensus: slot.consensus }),
  });
}
