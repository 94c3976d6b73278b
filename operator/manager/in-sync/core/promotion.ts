/** Decides which replicas of a slot with set members have every acknowledged write, and so may become its leader. Pure. */

import { REPLICA_COPYING } from "../../../../node/meta/api/manager-api.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { isIntact } from "../../consensus/core/majorities.ts";
import type { Observations } from "../../core/cluster-state.ts";

/** Whether the replica is alive, and its log is neither suspect, torn nor being replaced by a snapshot. */
export function hasSoundLog(replica: Replica, observed: Observations): boolean {
  return isIntact(replica, observed) && (observed.positionOf(replica.id)?.state ?? REPLICA_COPYING) !== REPLICA_COPYING;
}

/** Whether the in-sync set proves that the replica has every acknowledged write. */
export function isCompleteMember(replica: Replica, observed: Observations): boolean {
  return replica.isSetMember === true && hasSoundLog(replica, observed);
}

export function listCompleteMembers({ replicas }: SlotAssignment, observed: Observations): Replica[] {
  return replicas.filter((replica) => isCompleteMember(replica, observed));
}
