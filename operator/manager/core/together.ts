/**
 * Groups of slots that must change together. Pure.
 * In a table with `leaders: Together`, a group is all slots that have the same nodes, leader and move.
 * In other tables, each slot is its own group.
 */

import type { NodeId, ReplicaId, TableId } from "../../../node/meta/ids.ts";
import type { Replica, SlotAssignment } from "../../../node/meta/topology/topology.ts";
import type { ClusterState } from "./cluster-state.ts";
import { changeSlots, leaderNodeOf, type PlacedSlot } from "./slot-changes.ts";

export type Group = readonly [PlacedSlot, ...PlacedSlot[]];
export type SlotChange = (slot: SlotAssignment) => SlotAssignment;

export function wantsTogether(state: ClusterState, table: TableId): boolean {
  return state.tables.get(table)?.table.leaders === "Together";
}

export function nodeOf(slot: SlotAssignment, replica: ReplicaId | undefined): NodeId | undefined {
  return slot.replicas.find(({ id }) => id === replica)?.node;
}

export function replicaOn(slot: SlotAssignment, on: NodeId | undefined): Replica | undefined {
  return slot.replicas.find(({ node }) => node === on);
}

export function haveSameNodes(slots: readonly SlotAssignment[]): boolean {
  const first = slots[0]?.replicas ?? [];
  return slots.every(
    (slot) => slot.replicas.length === first.length && first.every(({ node }) => replicaOn(slot, node)),
  );
}

export function areTogether(slots: readonly SlotAssignment[]): boolean {
  return haveSameNodes(slots) && new Set(slots.map(leaderNodeOf)).size === 1;
}

export function groupSlots(state: ClusterState, slots: readonly PlacedSlot[]): Group[] {
  const keyOf = ({ table, slot }: PlacedSlot) =>
    [table, leaderNodeOf(slot), nodeOf(slot, slot.move?.from), slot.replicas.map(({ node }) => node).sort()].join();
  const groups = Map.groupBy(slots, (placed) => (wantsTogether(state, placed.table) ? keyOf(placed) : placed));
  return [...groups.values()] as [PlacedSlot, ...PlacedSlot[]][];
}

/**
 * Groups the slots that must change together, as those of a `Together` table must, and calls `decide` once for each group.
 * The returned change is applied to all slots of the group. If `decide` returns undefined, the group stays unchanged.
 */
export function changeGroups(
  state: ClusterState,
  slots: readonly PlacedSlot[],
  decide: (group: Group) => SlotChange | undefined,
): ClusterState {
  const changes = new Map<PlacedSlot, SlotChange>();
  for (const group of groupSlots(state, slots)) {
    const change = decide(group);
    if (change !== undefined) for (const placed of group) changes.set(placed, change);
  }
  return changeSlots(state, [...changes.keys()], (placed) => changes.get(placed)?.(placed.slot));
}

/** Returns the nodes that hold a suitable replica of every slot in `slots`. `fitting` returns a slot's suitable replicas. */
export function commonNodes(
  slots: readonly PlacedSlot[],
  fitting: (placed: PlacedSlot) => readonly Replica[],
): NodeId[] {
  let common: NodeId[] | undefined;
  for (const placed of slots) {
    common = fitting(placed)
      .map(({ node }) => node)
      .filter((node) => common?.includes(node) ?? true);
  }
  return common ?? [];
}

export function handingTo(node: NodeId): SlotChange {
  return (slot) => {
    const successor = replicaOn(slot, node)?.id;
    return successor === undefined ? slot : { ...slot, successor };
  };
}
