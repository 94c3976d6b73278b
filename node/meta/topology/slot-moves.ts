/**
 * Decides whose acknowledgements count
 * while a slot moves from the replica `from` to the replica `to` (docs/decisions/0032-moves.md#adding-and-removing-replicas).
 * Nodes and managers share these rules. Pure. A move has two phases:
 * - Copying: `to` is still a learner. It may be dropped at any time, so its acknowledgements do not count.
 * - Leaving: `to` is in sync, or the move has no `to`. Now `from` is about to be dropped, so its acknowledgements do not count.
 */

import type { ReplicaId } from "../ids.ts";
import { hasSetMembers } from "./in-sync-set.ts";
import type { SlotAssignment } from "./topology.ts";

/** Returns the target replica of the slot's move while it is still a learner, and otherwise undefined. */
export function joiningOf({ move, replicas }: SlotAssignment): ReplicaId | undefined {
  return move && replicas.find(({ id, isLearner }) => isLearner && id === move.to)?.id;
}

/**
 * Returns the replica whose acknowledgements do not count for WAIT and `minInSyncReplicas`, because a move may drop it.
 * That is the move's target while it is a learner, and afterwards the move's source. Returns undefined if the slot is not moving.
 */
export function uncountedOf(slot: SlotAssignment): ReplicaId | undefined {
  return joiningOf(slot) ?? slot.move?.from;
}

/**
 * Returns the replica that the slot's move removes, once the in-sync set can do without it. That needs two things:
 * - Its replacement, if it has one, is a set member.
 * - Two set members stay, unless the slot keeps only one replica.
 */
export function leavingOf(slot: SlotAssignment): ReplicaId | undefined {
  const { move, replicas } = slot;
  if (move === undefined) return undefined;
  const members = replicas.filter(({ id, isSetMember }) => isSetMember && id !== move.from);
  if (move.to !== undefined && !members.some(({ id }) => id === move.to)) return undefined;
  return !hasSetMembers(slot) || members.length >= Math.min(2, replicas.length - 1) ? move.from : undefined;
}
