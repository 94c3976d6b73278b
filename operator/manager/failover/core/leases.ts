/**
 * The manager's side of the lease rules (node/meta/lease-rules.ts). Pure.
 * It chooses the lease voters (`granters`), and revokes leases (`bars`).
 * It also decides when a node with a revoked lease has certainly stopped serving.
 *
 * Invariant: every slot leader uses either the current lease voters (`granters`) or the previous ones (`formerGranters`).
 * This holds even for a leader whose topology is out of date.
 */

import { present } from "../../../../node/base/assert.ts";
import { isSameData } from "../../../../node/base/plain-data.ts";
import type { PeerReport } from "../../../../node/meta/api/manager-api.ts";
import type { NodeId, ReplicaId } from "../../../../node/meta/ids.ts";
import {
  type Bar,
  countNeededPromises,
  DEFAULT_DETECTION_MS,
  type LeaseRules,
} from "../../../../node/meta/lease-rules.ts";
import type { SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { type ClusterState, isRetired, memberIds, type Observations } from "../../core/cluster-state.ts";
import { findSlots, leaderNodeOf, slotsLedBy } from "../../core/slot-changes.ts";

/** The manager's view of the nodes, in addition to their replicas' positions. Times are monotonic ms. */
export interface NodeReports extends Observations {
  readonly nowMs: number;
  reportOf(node: NodeId): NodeReport | undefined;
  /** Returns the time by which all lease votes that this manager or earlier managers gave to the node have expired. */
  grantedUntilMs(node: NodeId): number;
}

export interface NodeReport {
  readonly lastHeardMs: number;
  /** The time at which the node last became ready. Infinity while it is not ready. */
  readonly readySinceMs: number;
  readonly peers: readonly PeerReport[];
  /** The epoch of the topology on the node's disk. */
  readonly keptEpoch: number;
  /**
   * When the last lease vote that this node gave to a peer expires, by peer.
   * It covers only the peers that are retired or whose lease is revoked.
   */
  readonly promises: ReadonlyMap<NodeId, number>;
  /** The node's replicas whose logs may have lost acknowledged writes in a power cut. See HeartbeatRequest. */
  readonly suspectReplicas?: ReadonlySet<ReplicaId> | undefined;
  /** The nodes that each of this node's leaders must hear before it serves, because a volume was restored. */
  readonly restoreWaits?: ReadonlyMap<ReplicaId, readonly NodeId[]> | undefined;
  /**
   * The followers on this node that have lost the link to their leader, but none of their data.
   * Each still has every write for which it counted towards `minInSyncReplicas`.
   */
  readonly intactReplicas?: ReadonlySet<ReplicaId> | undefined;
  /** The replicas whose sync a move or a change of mode waits for, with the index up to which each is synced. */
  readonly unsyncedReplicas?: ReadonlyMap<ReplicaId, number> | undefined;
  /** The stop records that the node holds, keyed by the peer that has stopped. See HeartbeatRequest. */
  readonly stopRecords?:
    | ReadonlyMap<NodeId, { readonly startId: string; readonly replicas: ReadonlySet<ReplicaId> }>
    | undefined;
}

/**
 * Updates the lease rules: makes the current members the lease voters, and applies `spec.failover.detectionSeconds`.
 * A change of the voters waits until the previous change has taken effect.
 */
export function planLeases(state: ClusterState, reports: NodeReports): ClusterState {
  const { leases } = state.settings;
  const next: LeaseRules = {
    ...planGranters(state, reports),
    bars: Object.fromEntries(Object.entries(leases?.bars ?? {}).filter(([node]) => !isRetired(state, node as NodeId))),
    detectionMs: detectionMsOf(state),
  };
  return isSameData(leases, next) ? state : withLeases(state, next);
}

/**
 * Sets the lease rules for a cluster whose leaders have served without a lease so far, as at feature level 1.
 * Only a user can fence a node that has not stored the topology of `sinceEpoch` (see `isUnawareOfLeases`).
 */
export function introduceLeases(state: ClusterState, sinceEpoch: number): ClusterState {
  const { leases } = state.settings;
  return withLeases(state, {
    granters: leases?.granters ?? memberIds(state).toSorted(),
    sinceEpoch: Math.max(sinceEpoch, leases?.sinceEpoch ?? 0),
    formerGranters: [],
    bars: leases?.bars ?? {},
    detectionMs: detectionMsOf(state),
  });
}

function detectionMsOf({ settings }: ClusterState): number {
  const seconds = settings.desired?.spec.failover?.detectionSeconds;
  return seconds === undefined ? DEFAULT_DETECTION_MS : 1000 * seconds;
}

function planGranters(state: ClusterState, reports: NodeReports): Omit<LeaseRules, "bars" | "detectionMs"> {
  const { granters = [], sinceEpoch = 0, formerGranters } = state.settings.leases ?? {};
  const members = memberIds(state).toSorted();
  // Whether some slot has had no leader since its leader's node was retired.
  // That node may still hold a lease from the previous lease voters, `formerGranters`.
  // So that list is kept until the slot is led.
  const hasUnled = () =>
    findSlots(
      state,
      (slot) =>
        needsLease(slot) &&
        !members.includes(leaderNodeOf(slot) as NodeId) &&
        slot.replicas.some(({ node }) => members.includes(node)),
    ).length > 0;
  const isBehind = (node: NodeId) =>
    (reports.reportOf(node)?.keptEpoch ?? 0) < sinceEpoch &&
    slotsLedBy(state, node).some(({ slot }) => needsLease(slot));
  if (formerGranters !== undefined && (members.some(isBehind) || hasUnled()))
    return { granters, sinceEpoch, formerGranters };
  if (isSameData(granters, members)) return { granters, sinceEpoch };
  return {
    granters: members,
    sinceEpoch: state.epoch + 1,
    ...(state.assignments.size > 0 && { formerGranters: granters }),
  };
}

/**
 * Whether the slot's leader needs a lease to serve. This is true for asynchronous slots.
 * It is also true for a slot that is becoming consistent (`joining`), because its leader may not know of the change yet.
 */
export function needsLease({ consensus }: SlotAssignment): boolean {
  return consensus === undefined || consensus === "joining";
}

function withLeases(state: ClusterState, leases: LeaseRules): ClusterState {
  return { ...state, settings: { ...state.settings, leases } };
}

/**
 * Revokes a node's lease, or with `isLifted` allows the node a lease again.
 *
 * Commit the new leaders of the node's slots first, and lift the revocation in a later change.
 * A single large change would be split over several epochs, with the lease settings written first.
 * The node could then regain its lease while it is still listed as the leader.
 */
export function withBar(state: ClusterState, node: NodeId, isLifted: boolean): ClusterState {
  const leases = present(state.settings.leases, "the rules of leases");
  const bar: Bar = { epoch: state.epoch + 1, isLifted };
  return withLeases(state, { ...leases, bars: { ...leases.bars, [node]: bar } });
}

export interface Fencing {
  readonly node: NodeId;
  /** The user confirms that the unreachable nodes have stopped. Their lease votes then count as withdrawn. */
  readonly isVouched: boolean;
}

/**
 * Whether the node's lease has certainly expired, so that another node may take over its slots.
 * Only for a node that is retired, or whose lease was revoked.
 */
export function isFenced(state: ClusterState, fencing: Fencing, reports: NodeReports): boolean {
  const { node } = fencing;
  const hasRunOut = (other: NodeId) => promiseOf(state, { node, by: other }, reports) <= reports.nowMs;
  return (
    reports.grantedUntilMs(node) <= reports.nowMs && hasQuorum(state, { ...fencing, promises: hasRunOut }, reports)
  );
}

/** Whether enough lease voters are alive to fence the node by revoking its lease. */
export function canBeFenced(state: ClusterState, fencing: Fencing, reports: NodeReports): boolean {
  return hasQuorum(state, { ...fencing, promises: reports.isAlive }, reports);
}

/** Whether the node's stored topology may be from before the cluster had leases. */
export function isUnawareOfLeases(state: ClusterState, node: NodeId, reports: NodeReports): boolean {
  const { leases } = state.settings;
  return leases?.formerGranters?.length === 0 && (reports.reportOf(node)?.keptEpoch ?? 0) < leases.sinceEpoch;
}

/**
 * Returns the time at which the last lease vote that node `by` gave to `node` expires.
 * Returns Infinity if `by` has not yet promised to stop voting for `node`.
 */
export function promiseOf(
  state: ClusterState,
  about: { readonly node: NodeId; readonly by: NodeId },
  reports: NodeReports,
): number {
  const report = reports.reportOf(about.by);
  // Use the voter's promise only if the voter has stored the topology that revoked the node's lease this time.
  // Otherwise the promise may be left over from an earlier revocation.
  const isCurrent = (report?.keptEpoch ?? 0) >= (state.settings.leases?.bars[about.node]?.epoch ?? 0);
  return (isCurrent ? report?.promises.get(about.node) : undefined) ?? Number.POSITIVE_INFINITY;
}

function hasQuorum(
  state: ClusterState,
  { node, isVouched, promises }: Fencing & { readonly promises: (other: NodeId) => boolean },
  reports: NodeReports,
): boolean {
  const { leases } = state.settings;
  // Fencing relies on other nodes withholding their lease votes. It is impossible without leases, or without other voters.
  // In that case, allow a failover only if the node is retired, or the user confirms that it has stopped.
  const isGone = isVouched || isRetired(state, node);
  if (leases === undefined) return isGone;
  const knowsGranters = (reports.reportOf(node)?.keptEpoch ?? 0) >= leases.sinceEpoch;
  const sets =
    knowsGranters || leases.formerGranters === undefined ? [leases.granters] : [leases.granters, leases.formerGranters];
  return sets.every((granters) => {
    const others = granters.filter((other) => other !== node);
    if (others.length === 0) return isGone;
    const hasEnded = (other: NodeId) => isRetired(state, other) || (isVouched && !reports.isAlive(other));
    return others.filter((other) => hasEnded(other) || promises(other)).length >= countNeededPromises(others.length);
  });
}
