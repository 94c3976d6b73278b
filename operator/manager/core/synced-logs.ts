/**
 * Reads from the nodes' reports how far their logs are on disk. Pure.
 * A node reports that only while its topology shows the move or the change of mode that waits for it
 * (node/replication/replicas/awaited-syncs.ts). So a caller must first make sure that the node has that topology.
 */

import type { Replica, SlotAssignment } from "../../../node/meta/topology/topology.ts";
import type { NodeReports } from "../failover/core/leases.ts";

/** Whether the replica still has to sync some of its log up to `index`. */
export function isUnsynced({ id, node }: Replica, index: number, reports: NodeReports): boolean {
  return (reports.reportOf(node)?.unsyncedReplicas?.get(id) ?? index) < index;
}

/** Whether the slot's leader has acknowledged writes that are not on its disk. */
export function hasUnsyncedLeader({ replicas, leader }: SlotAssignment, reports: NodeReports): boolean {
  const replica = replicas[leader];
  return replica !== undefined && isUnsynced(replica, Number.POSITIVE_INFINITY, reports);
}
