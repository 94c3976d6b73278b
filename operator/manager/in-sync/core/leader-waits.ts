/** Predicts whether a running leader that does not serve yet will hear enough set members (node/replication/core/candidacy.ts). Pure. */

import { REPLICA_COPYING } from "../../../../node/meta/api/manager-api.ts";
import { hasSetMembers } from "../../../../node/meta/topology/in-sync-set.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { leaderNodeOf } from "../../core/slot-changes.ts";
import type { NodeReports } from "../../failover/core/leases.ts";
import { isUnresponsive } from "../../failover/core/witnesses.ts";
import { isCompleteMember } from "./promotion.ts";

/** Whether the leader can hear all members, or one that has every acknowledged write. That one may be the leader itself. */
export function canHearSet(slot: SlotAssignment, view: NodeReports): boolean {
  const leader = leaderNodeOf(slot);
  if (leader === undefined || !hasSetMembers(slot)) return false;
  const peers = view.reportOf(leader)?.peers ?? [];
  const isHeard = ({ id, node }: Replica) =>
    view.isAlive(node) &&
    (view.positionOf(id)?.state ?? REPLICA_COPYING) !== REPLICA_COPYING &&
    !peers.some((peer) => peer.node === node && isUnresponsive(peer));
  const isWhole = (one: Replica) => isCompleteMember(one, view) && (view.positionOf(one.id)?.index ?? 0) > 0;
  const members = slot.replicas.filter(({ isSetMember }) => isSetMember);
  return members.every(isHeard) || members.some((one) => isHeard(one) && isWhole(one));
}
