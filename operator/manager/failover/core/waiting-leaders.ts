/**
 * Builds the findings for leaders that are running but do not serve yet. Pure.
 * In a table with `minInSyncReplicas`, a replica that is down may hold the only copy of an acknowledged write.
 * A new leader then waits for that replica (node/replication/core/candidacy.ts). For slots with set members, and after the restore of a volume,
 * see in-sync/core/set-findings.ts.
 */

import { countOf } from "../../../../node/base/text/count-of.ts";
import type { Finding } from "../../../../node/meta/api/findings-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { hasSetMembers } from "../../../../node/meta/topology/in-sync-set.ts";
import { joiningOf } from "../../../../node/meta/topology/slot-moves.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { makeFinding } from "../../../diagnosis/finding.ts";
import { joinNames } from "../../../diagnosis/wording.ts";
import { type ClusterState, memberIds } from "../../core/cluster-state.ts";
import { leaderNodeOf } from "../../core/slot-changes.ts";
import { isLed } from "../../core/status.ts";
import { listRestoreWaits } from "../../in-sync/core/leader-waits.ts";
import type { NodeReports } from "./leases.ts";

/** Whether the replica's log may have lost acknowledged entries when its machine went down. */
export function isSuspect({ id, node }: Replica, reports: NodeReports): boolean {
  return reports.reportOf(node)?.suspectReplicas?.has(id) === true;
}

/** Returns a finding for each leader that does not serve because it waits for a replica that is down. */
export function explainWaitingLeaders(state: ClusterState, reports: NodeReports): Finding[] {
  if (memberIds(state).every(reports.isAlive)) return [];
  const waiting = [...state.assignments].flatMap(([table, slots]) => {
    const minInSync = state.tables.get(table)?.table.minInSyncReplicas ?? 0;
    if (minInSync === 0 || slots[0]?.consensus !== undefined) return [];
    return slots
      .filter((slot) => !hasSetMembers(slot) && isWaiting(slot, minInSync, reports))
      .map((slot) => ({ table, slot }));
  });
  const nameOf = (node: NodeId | undefined) => (node && state.nodes.get(node)?.node.name) ?? "";
  return [...Map.groupBy(waiting, ({ slot }) => nameOf(leaderNodeOf(slot)))].map(([leader, placed]) => {
    const nodes = new Set(placed.flatMap(({ slot }) => slot.replicas.map(({ node }) => node)));
    const down = [...nodes].filter((node) => !reports.isAlive(node)).map(nameOf);
    return makeFinding("NoFailoverCandidate", {
      title: `Slots of ${leader} wait for ${joinNames(down)}`,
      text: `${leader} does not serve ${countOf(placed.length, "slot")}, because the last writes may exist only on ${down.join(", ")}`,
      remedy: `bring ${down.length > 1 ? "those nodes" : "that node"} back, or run \`pika failover ${leader} --to ${leader} --accept-data-loss\``,
      nodes: [leader, ...down],
      tables: [...new Set(placed.flatMap(({ table }) => state.tables.get(table)?.table.name ?? []))],
      slots: placed.length,
    });
  });
}

function isWaiting(slot: SlotAssignment, minInSync: number, reports: NodeReports): boolean {
  const leader = leaderNodeOf(slot);
  if (leader === undefined || !reports.isAlive(leader) || slot.acceptsLoss || isLed(slot, reports)) return false;
  if (listRestoreWaits(slot, reports).length > 0) return false;
  const counted = slot.replicas.filter(({ id }) => id !== joiningOf(slot));
  const isDown = ({ node }: Replica) => !reports.isAlive(node);
  const unproven = counted.filter((replica) => isDown(replica) || replica.isLearner || isSuspect(replica, reports));
  return counted.some(isDown) && unproven.length > minInSync;
}
