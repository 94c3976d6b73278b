/**
 * Applies the stages of a move to a slot's assignment (docs/decisions/0032-moves.md#adding-and-removing-replicas). Pure.
 * Invariant: a replica is dropped at once only if it cannot have acknowledged any write.
 * Every other replica first goes through the `removing` stage, in which the remaining replicas catch up.
 * In that stage, the leader of a synchronous table also has the replica dropped from the in-sync set.
 */

import { present } from "../../../../node/base/assert.ts";
import type { NodeId, ReplicaId } from "../../../../node/meta/ids.ts";
import { isMarked } from "../../../../node/meta/topology/in-sync-set.ts";
import { joiningOf, leavingOf } from "../../../../node/meta/topology/slot-moves.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import type { ClusterState } from "../../core/cluster-state.ts";
import { keepReplicas, ReplicaIdSource } from "../../core/placement.ts";
import { usesSet } from "../../core/set-standing.ts";
import { changeSlots, findSlots, type PlacedSlot } from "../../core/slot-changes.ts";
import { changeGroups, nodeOf, replicaOn } from "../../core/together.ts";
import type { PlannedMove } from "./table-balance.ts";

export function stageOf(slot: SlotAssignment): "copying" | "handingOver" | "removing" {
  if (joiningOf(slot) !== undefined) return "copying";
  return slot.replicas[slot.leader]?.id === slot.move?.from ? "handingOver" : "removing";
}

export function findMoving(state: ClusterState): PlacedSlot[] {
  return findSlots(state, ({ move }) => move !== undefined);
}

/** The slots that move, and those to which a replica is being added. */
export function findChanging(state: ClusterState): PlacedSlot[] {
  return findSlots(state, ({ move, replicas }) => move !== undefined || replicas.some(({ isLearner }) => isLearner));
}

/** The learners that are not part of a move. They were added to raise the replica count, or to replace a lost replica. */
export function addedTo({ replicas, move }: SlotAssignment): Replica[] {
  return replicas.filter(({ id, isLearner }) => isLearner && id !== move?.from && id !== move?.to);
}

export function slotsOf(state: ClusterState, { table, slot: first, slotCount }: PlannedMove): PlacedSlot[] {
  const slots = state.assignments.get(table)?.slice(first, first + slotCount) ?? [];
  return slots.map((slot, i) => ({ table, index: first + i, slot }));
}

/** Starts the moves. No slot may appear in more than one of them. */
export function beginMoves(state: ClusterState, moves: readonly PlannedMove[]): ClusterState {
  if (moves.length === 0) return state;
  const ids = new ReplicaIdSource(state.counters.nextReplicaId);
  const bySlot = new Map(moves.flatMap((move) => slotsOf(state, move).map((placed) => [placed, move] as const)));
  const marked = changeSlots(state, [...bySlot.keys()], (placed) => {
    const { slot } = placed;
    const move = present(bySlot.get(placed), "the slot's move");
    const from = present(replicaOn(slot, move.from), "the replica that moves").id;
    if (move.to === undefined) return { ...slot, move: { from } };
    const to = ids.take();
    return { ...slot, replicas: [...slot.replicas, { id: to, node: move.to, isLearner: true }], move: { from, to } };
  });
  return { ...marked, counters: { ...state.counters, nextReplicaId: ids.next } };
}

export function finishMove(slot: SlotAssignment): SlotAssignment {
  return without(slot, slot.move?.from);
}

/** Starts to roll back the slot's move. The slot must have no hand-over in progress. */
export function undoMove(slot: SlotAssignment): SlotAssignment {
  const { move } = slot;
  if (move?.to === undefined) return abandonMove(slot);
  const isAwaited = slot.replicas.some((replica) => replica.id === move.to && isMarked(replica));
  return stageOf(slot) === "copying" && !isAwaited ? without(slot, move.to) : { ...slot, move: { from: move.to } };
}

/** Ends the slot's move and keeps all its replicas. The next plan chooses the surplus one again. */
export function abandonMove({ move: _, ...slot }: SlotAssignment): SlotAssignment {
  return slot;
}

/** Whether the move's old replica stays in the in-sync set, because too few of the other replicas are members. */
export function isSourceNeeded(slot: SlotAssignment): boolean {
  const isMember = slot.replicas.some(({ id, isSetMember }) => id === slot.move?.from && isSetMember);
  return isMember && usesSet(slot) && leavingOf(slot) === undefined;
}

export function canBeCancelled(slot: SlotAssignment): boolean {
  if (slot.move?.to === undefined || slot.successor !== undefined) return false;
  return stageOf(slot) !== "removing" || isSourceNeeded(slot);
}

/** Rolls back the moves that have not started their hand-over. With `from`, only moves off that node are rolled back. */
export function cancelMoves(state: ClusterState, from?: NodeId): ClusterState {
  const slots = findMoving(state).filter(({ slot }) => from === undefined || nodeOf(slot, slot.move?.from) === from);
  return changeGroups(state, slots, (group) =>
    group.every(({ slot }) => canBeCancelled(slot)) ? undoMove : undefined,
  );
}

function without(slot: SlotAssignment, replica: ReplicaId | undefined): SlotAssignment {
  return keepReplicas(slot, ({ id }) => id !== replica);
}
