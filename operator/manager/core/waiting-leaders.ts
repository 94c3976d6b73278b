/**
 * Explains why a live leader does not serve a table with `minInSyncReplicas`: it waits for a replica that is down and may hold
 * the only copy of an acknowledged write (node/replication/core/candidacy.ts). Pure.
 */

import type { NodeId } from "../../../node/meta/ids.ts";
import { joiningOf } from "../../../node/meta/slot-moves.ts";
import type { Replica, SlotAssignment } from "../../../node/meta/topology.ts";
import { type ClusterState, memberIds } from "./cluster-state.ts";
import type { NodeReports } from "./leases.ts";
import { leaderNodeOf } from "./slot-changes.ts";
import { isLed } from "./status.ts";

/** Whether the replica's log may have lost acknowledged entries when its machine went down. */
export function isSuspect({ id, node }: Replica, reports: NodeReports): boolean {
  return reports.reportOf(node)?.suspectReplicas?.has(id) === true;
}

/** One line for each leader that waits, with the remedies. */
export function explainWaitingLeaders(state: ClusterState, reports: NodeReports): string[] {
  if (memberIds(state).every(reports.isAlive)) return [];
  const waiting = [...state.assignments].flatMap(([table, slots]) => {
    const minInSync = state.tables.get(table)?.table.minInSyncReplicas ?? 0;
    return minInSync === 0 || slots[0]?.consensus !== undefined
      ? []
      : slots.filter((slot) => isWaiting(slot, minInSync, reports));
  });
  const nameOf = (node: NodeId | undefined) => node && state.nodes.get(node)?.node.name;
  return [...Map.groupBy(waiting, leaderNodeOf)].map(([leader, slots]) => {
    const nodes = new Set(slots.flatMap(({ replicas }) => replicas.map(({ node }) => node)));
    const down = [...nodes].filter((node) => !reports.isAlive(node)).map(nameOf);
    return (
      `${nameOf(leader)} does not serve ${slots.length} slots, because their last writes may exist only on ${down.join(", ")}: ` +
      `bring ${down.length > 1 ? "those nodes" : "that node"} back, or run \`pika failover ${nameOf(leader)} --to ${nameOf(leader)} --accept-data-loss\``
    );
  });
}

function isWaiting(slot: SlotAssignment, minInSync: number, reports: NodeReports): boolean {
  const leader = leaderNodeOf(slot);
  if (leader === undefined || !reports.isAlive(leader) || slot.acceptsLoss || isLed(slot, reports)) return false;
  const counted = slot.replicas.filter(({ id }) => id !== joiningOf(slot));
  const isDown = ({ node }: Replica) => !reports.isAlive(node);
  const unproven = counted.filter((replica) => isDown(replica) || replica.isLearner || isSuspect(replica, reports));
  return counted.some(isDown) && unproven.length > minInSync;
}
