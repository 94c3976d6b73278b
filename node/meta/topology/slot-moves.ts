/**
 * What nodes and managers both read from a slot's move (docs/decisions/0032-moves.md). Pure.
 *
 *   copying   `to` is a learner. It may be dropped at any time, so its acknowledgements count for nothing.
 *   leaving   `to` is in sync, or there is none. `from` is about to be dropped, so its acknowledgements count for nothing.
 */

import type { ReplicaId } from "../ids.ts";
import type { SlotAssignment } from "./topology.ts";

/** The target of the slot's move, while that is copying. */
export function joiningOf({ move, replicas }: SlotAssignment): ReplicaId | undefined {
  return move && replicas.find(({ id, isLearner }) => isLearner && id === move.to)?.id;
}

/** The replica that neither WAIT nor `minInSyncReplicas` counts. */
export function uncountedOf(slot: SlotAssignment): ReplicaId | undefined {
  return joiningOf(slot) ?? slot.move?.from;
}
