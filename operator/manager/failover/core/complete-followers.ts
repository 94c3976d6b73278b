/**
 * Finds the "complete" followers of a leader that is down or cut off: those that have all its acknowledged writes. Pure.
 * A complete follower may take over, no matter how long ago it last heard from the leader.
 * There are two ways to prove completeness (docs/decisions/0049-stop-records.md):
 * - the leader's stop record;
 * - in a table with `minInSyncReplicas`, the reports of enough replicas.
 */

import { REPLICA_COPYING } from "../../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { joiningOf } from "../../../../node/meta/topology/slot-moves.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import type { ClusterState } from "../../core/cluster-state.ts";
import { leaderNodeOf, type PlacedSlot } from "../../core/slot-changes.ts";
import { wantsTogether } from "../../core/together.ts";
import type { NodeReports } from "./leases.ts";
import { isSuspect } from "./waiting-leaders.ts";

export interface CompletenessView extends NodeReports {
  /** Whether every node that runs has reported, and none has a newer topology than the metadata. */
  readonly isSettled?: boolean;
  /** Whether most nodes have lost contact with the node. */
  isAbsent?(node: NodeId): boolean;
}

/**
 * Whether every acknowledged write is certain to be on at least one replica in `heard`.
 * Each such write is on `minInSync + 1` replicas, the leader included.
 * So this holds if `heard` lacks at most `minInSync` replicas.
 * Learners and suspect replicas in `heard` are not counted.
 * Returns true if `minInSync` is 0, because the table then gives no such guarantee.
 */
export function hearsEnough(
  slot: SlotAssignment,
  { heard, minInSync }: { readonly heard: readonly Replica[]; readonly minInSync: number },
  view: NodeReports,
): boolean {
  const counted = slot.replicas.filter(({ id }) => id !== joiningOf(slot));
  const trusted = heard.filter((replica) => !replica.isLearner && !isSuspect(replica, view));
  return minInSync === 0 || counted.length - trusted.length <= minInSync;
}

interface Witnesses {
  readonly view: CompletenessView;
  /** Whether the node is available. Replicas on unavailable nodes are ignored. */
  readonly isPresent: (node: NodeId) => boolean;
}

export function findCompleteFollowers(
  state: ClusterState,
  { table, slot }: Pick<PlacedSlot, "table" | "slot">,
  { view, isPresent }: Witnesses,
): Replica[] {
  const leader = leaderNodeOf(slot);
  if (!view.isSettled || leader === undefined || slot.consensus !== undefined) return [];
  // A leader that is cut off from its peers counts too. Behind a full link, its followers can lack seconds of unacknowledged writes.
  if (view.isAlive(leader) && !view.isAbsent?.(leader)) return [];
  const minInSync = state.tables.get(table)?.table.minInSyncReplicas ?? 0;
  const heard = slot.replicas.filter(
    ({ id, node }) => isPresent(node) && (view.positionOf(id)?.state ?? REPLICA_COPYING) !== REPLICA_COPYING,
  );
  if (!hearsEnough(slot, { heard, minInSync }, view)) return [];
  return heard.filter((replica) => {
    if (replica.isLearner || isSuspect(replica, view)) return false;
    const report = view.reportOf(replica.node);
    const record = report?.stopRecords?.get(leader);
    // The stop record must come from the leader's latest process, because a later process may have accepted more writes.
    const isCurrent = record?.startId === state.nodes.get(leader)?.startId;
    if (isCurrent && record?.replicas.has(replica.id)) return true;
    return minInSync > 0 && report?.intactReplicas?.has(replica.id) === true;
  });
}

/**
 * Returns a function that checks whether a slot's leader can be retired without data loss.
 * - In a `Spread` table, at least one follower must have every acknowledged write.
 * - In a `Together` table, every follower must have them. The successor is chosen by log position alone,
 *   so an incomplete follower could win, and it might have only part of a transaction.
 */
export function judgeCover(state: ClusterState, witnesses: Witnesses): (placed: PlacedSlot) => boolean {
  return (placed) => {
    const { length } = findCompleteFollowers(state, placed, witnesses);
    return length > 0 && (!wantsTogether(state, placed.table) || length === placed.slot.replicas.length - 1);
  };
}
