/**
 * Starts a slot's in-sync set, or starts it again after a user has accepted data loss. Pure.
 * In both cases the term leaps. A replica that must cut its log then knows that clients may have been told that those writes
 * succeeded, and saves them (node/shard/replica/lost-tail.ts).
 */

import type { ReplicaId } from "../../../../node/meta/ids.ts";
import { hasSetMembers } from "../../../../node/meta/topology/in-sync-set.ts";
import type { SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { TERM_LEAP } from "../../consensus/core/majorities.ts";
import type { Observations } from "../../core/cluster-state.ts";
import { ledBy } from "../../core/slot-changes.ts";
import { markReplicas, withOnlyMember } from "./set-marks.ts";

/** Makes the leader a member of a set that had none. The leader must be alive, because it has to learn the new term. */
export function startSet(slot: SlotAssignment, observed: Observations): SlotAssignment {
  const leader = slot.replicas[slot.leader]?.id;
  return markReplicas(leap(ledBy(slot, leader, observed)), ({ id }) => (id === leader ? "member" : undefined));
}

/** Like `ledBy`, for a leader that may lack acknowledged writes. It becomes the only member, unless the set is empty. */
export function ledAfterLoss(
  slot: SlotAssignment,
  leader: ReplicaId | undefined,
  observed: Observations,
): SlotAssignment {
  const led = ledBy(slot, leader, observed);
  return hasSetMembers(slot) ? withOnlyMember(leap(led), leader) : led;
}

function leap(slot: SlotAssignment): SlotAssignment {
  return { ...slot, term: slot.term + TERM_LEAP };
}
