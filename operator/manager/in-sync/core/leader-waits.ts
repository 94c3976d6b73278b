/** Predicts whether a running leader that does not serve yet will hear enough set members (node/replication/core/candidacy.ts). Pure. */

import { REPLICA_COPYING } from "../../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { hasSetMembers } from "../../../../node/meta/topology/in-sync-set.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { leaderNodeOf } from "../../core/slot-changes.ts";
import type { NodeReports } from "../../failover/core/leases.ts";
import { isUnresponsive } from "../../failover/core/witnesses.ts";
import { isCompleteMember } from "./promotion.ts";

/** Returns the nodes that the slot's running leader reports it must hear before it serves, because a volume was restored. */
export function listRestoreWaits(slot: SlotAssignment, view: NodeReports): readonly NodeId[] {
  const leader = slot.replicas[slot.leader];
  return (
    (leader && view.isAlive(leader.node) ? view.reportOf(leader.node)?.restoreWaits?.get(leader.id) : undefined) ?? []
  );
}

/**
 * Whether the leader can hear all members, or one that has every acknowledged write. That one may be the leader itself.
 * After the restore of a volume, all members may not be enough.
 */
export function canHearSet(slot: SlotAssignment, view: NodeReports): boolean {
  const leader = leaderNodeOf(slot);
  if (leader === undefined || !hasSetMembers(slot) || listRestoreWaits(slot, view).length > 0) return false;
  const peers = view.reportOf(leader)?.peers ?? [];
  const isHeard = ({ id, node }: Replica) =>
    view.isAlive(node) &&
    (view.positionOf(id)?.state ?? REPLICA_COPYING) !== REPLICA_COPYING &&
    !peers.some((peer) => peer.node === node && isUnresponsive(peer));
  const isWhole = (one: Replica) => isCompleteMember(one, view) && (view.positionOf(one.id)?.index ?? 0) > 0;
  const members = slot.replicas.filter(({ isSetMember }) => isSetMember);
  return members.every(isHeard) || members.some((one) => isHeard(one) && isWhole(one));
}
