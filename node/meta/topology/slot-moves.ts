/**
 * Interprets a slot's move, for nodes and managers alike (docs/decisions/0032-moves.md). Pure. A move has two phases:
 *
 *   copying   `to` is a learner. It may be dropped at any time, so its acknowledgements do not count.
 *   leaving   `to` is in sync, or there is none. `from` is about to be dropped, so its acknowledgements do not count.
 */

import type { ReplicaId } from "../ids.ts";
import type { SlotAssignment } from "./topology.ts";

/** Returns the target replica of the slot's move while it is still a learner, and otherwise undefined. */
export function joiningOf({ move, replicas }: SlotAssignment): ReplicaId | undefined {
  return move && replicas.find(({ id, isLearner }) => isLearner && id === move.to)?.id;
}

/** The replica that neither WAIT nor `minInSyncReplicas` counts. */
export function uncountedOf(slot: SlotAssignment): ReplicaId | undefined {
  return joiningOf(slot) ?? slot.move?.from;
}
