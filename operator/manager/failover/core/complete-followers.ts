/**
 * Finds the "complete" followers of a leader that is down or cut off: those that have all its acknowledged writes. Pure.
 * A complete follower may take over, no matter how long ago it last heard from the leader.
 * There are three ways to prove completeness (docs/decisions/0021-who-leads.md#stop-records):
 * - the leader's stop record;
 * - membership in the slot's in-sync set;
 * - in a table with `minInSyncReplicas` whose set has no members, the reports of enough replicas.
 */

import { REPLICA_COPYING } from "../../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { hasSetMembers } from "../../../../node/meta/topology/in-sync-set.ts";
import { joiningOf } from "../../../../node/meta/topology/slot-moves.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { type ClusterState, memberIds } from "../../core/cluster-state.ts";
import { leaderNodeOf, type PlacedSlot } from "../../core/slot-changes.ts";
import { wantsTogether } from "../../core/together.ts";
import { hasSoundLog } from "../../in-sync/core/promotion.ts";
import { isUnknownEpoch } from "../../recovery/core/adopt-topology.ts";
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
  if (hasSetMembers(slot)) return findCompleteInSet(state, slot, view).filter(({ node }) => isPresent(node));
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
    if (hasStopRecord(state, { replica, of: leader }, view)) return true;
    return minInSync > 0 && view.reportOf(replica.node)?.intactReplicas?.has(replica.id) === true;
  });
}

/** Returns the complete followers of a slot whose in-sync set has members. */
export function findCompleteInSet(state: ClusterState, slot: SlotAssignment, view: CompletenessView): Replica[] {
  const leader = leaderNodeOf(slot);
  // The marks of restored metadata are stale if a node has seen later ones. It has to send them first.
  if (hasLaterTopology(state, view)) return [];
  // A slot has no leader if that was retired. It was one of the members.
  const stopped = leader ? [leader] : slot.replicas.flatMap(({ node, isSetMember }) => (isSetMember ? node : []));
  const hasLastLog = (replica: Replica) =>
    view.isSettled === true &&
    slot.consensus === undefined &&
    stopped.every((node) => hasStopRecord(state, { replica, of: node }, view));
  return slot.replicas.filter(
    (one) => one.node !== leader && !one.isLearner && hasSoundLog(one, view) && (one.isSetMember || hasLastLog(one)),
  );
}

/**
 * Like `findCompleteInSet`, for the time after the leader's retirement.
 * The slot then has no leader, so a follower outside the set needs every member's stop record.
 */
export function listHeirs(state: ClusterState, slot: SlotAssignment, view: CompletenessView): Replica[] {
  return findCompleteInSet(state, { ...slot, leader: -1 }, view);
}

/** The verdicts of `hasLaterTopology`. A failover asks once for each slot, with the same view. */
const LATER_TOPOLOGIES = new WeakMap<CompletenessView, boolean>();

function hasLaterTopology(state: ClusterState, view: CompletenessView): boolean {
  const isAhead = (node: NodeId) => view.isAlive(node) && isUnknownEpoch(state, view.reportOf(node)?.keptEpoch ?? 0);
  return LATER_TOPOLOGIES.getOrInsertComputed(view, () => memberIds(state).some(isAhead));
}

/** Whether the replica's log ends where that of the node `of` ended when it stopped. */
function hasStopRecord(
  state: ClusterState,
  { replica, of }: { readonly replica: Replica; readonly of: NodeId },
  view: NodeReports,
): boolean {
  const record = view.reportOf(replica.node)?.stopRecords?.get(of);
  // The stop record must come from the node's latest process, because a later process may have accepted more writes.
  return record?.startId === state.nodes.get(of)?.startId && record?.replicas.has(replica.id) === true;
}

/**
 * Returns a function that checks whether a slot's leader can be retired without data loss.
 * - In a `Spread` table, or one with in-sync sets, at least one follower must have every acknowledged write.
 * - In another `Together` table, every follower must have them. The successor is chosen by log position alone,
 *   so an incomplete follower could win, and it might have only part of a transaction.
 */
export function judgeCover(state: ClusterState, witnesses: Witnesses): (placed: PlacedSlot) => boolean {
  return (placed) => {
    const { table, slot } = placed;
    const complete = findCompleteFollowers(state, placed, witnesses);
    if (hasSetMembers(slot)) {
      const heirs = listHeirs(state, slot, witnesses.view);
      return complete.some((replica) => heirs.includes(replica));
    }
    return complete.length > 0 && (!wantsTogether(state, table) || complete.length === slot.replicas.length - 1);
  };
}
