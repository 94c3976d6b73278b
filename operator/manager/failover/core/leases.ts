/**
 * The manager's side of the rule of grants (node/meta/lease-rules.ts): who grants, who is barred, and when a barred node
 * is known to serve no more. Pure.
 * Invariant: every topology by which a node could lead a slot in its present term has the granters or the former granters.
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
import { FAILOVER_LEVEL } from "../../../../node/meta/protocol-version.ts";
import type { SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { type ClusterState, isRetired, memberIds, type Observations } from "../../core/cluster-state.ts";
import { findSlots, leaderNodeOf, slotsLedBy } from "../../core/slot-changes.ts";

/** What the manager knows of nodes, beside their replicas. Times are monotonic ms. */
export interface NodeReports extends Observations {
  readonly nowMs: number;
  reportOf(node: NodeId): NodeReport | undefined;
  /** Until when a grant of this manager, or of an earlier one, may last. */
  grantedUntilMs(node: NodeId): number;
}

export interface NodeReport {
  readonly lastHeardMs: number;
  /** Since when it has been ready without a break; Infinity while it is not. */
  readonly readySinceMs: number;
  readonly peers: readonly PeerReport[];
  /** The epoch of the topology on its disk. */
  readonly keptEpoch: number;
  /** When its last grant to each barred or retired node runs out. */
  readonly promises: ReadonlyMap<NodeId, number>;
  /** See HeartbeatRequest. */
  readonly suspectReplicas?: ReadonlySet<ReplicaId> | undefined;
  /** See HeartbeatRequest. */
  readonly intactReplicas?: ReadonlySet<ReplicaId> | undefined;
  /** By the peer that has stopped. See HeartbeatRequest. */
  readonly stopRecords?:
    | ReadonlyMap<NodeId, { readonly startId: string; readonly replicas: ReadonlySet<ReplicaId> }>
    | undefined;
}

/** Brings the granters one step nearer to the members, and the time of detection to what is declared. */
export function planLeases(state: ClusterState, reports: NodeReports): ClusterState {
  const { featureLevel, desired, leases } = state.settings;
  if (featureLevel < FAILOVER_LEVEL) return state;
  const seconds = desired?.spec.failover?.detectionSeconds;
  const next: LeaseRules = {
    ...planGranters(state, reports),
    bars: Object.fromEntries(Object.entries(leases?.bars ?? {}).filter(([node]) => !isRetired(state, node as NodeId))),
    detectionMs: seconds === undefined ? DEFAULT_DETECTION_MS : 1000 * seconds,
  };
  return isSameData(leases, next) ? state : withLeases(state, next);
}

function planGranters(state: ClusterState, reports: NodeReports): Omit<LeaseRules, "bars" | "detectionMs"> {
  const { granters = [], sinceEpoch = 0, formerGranters } = state.settings.leases ?? {};
  const members = memberIds(state).toSorted();
  // A retired node may still run, and go by the former granters, until its replicas are replaced.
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

/** The former leader of a table that is becoming consistent may not have heard of that yet. */
function needsLease({ consensus }: SlotAssignment): boolean {
  return consensus === undefined || consensus === "joining";
}

function withLeases(state: ClusterState, leases: LeaseRules): ClusterState {
  return { ...state, settings: { ...state.settings, leases } };
}

/**
 * Bars a node, or lifts its bar. A bar must be lifted in a later change than the one that replaces the node: settings are
 * stored before assignments, and may get an earlier epoch.
 */
export function withBar(state: ClusterState, node: NodeId, isLifted: boolean): ClusterState {
  const leases = present(state.settings.leases, "the rules of leases");
  const bar: Bar = { epoch: state.epoch + 1, isLifted };
  return withLeases(state, { ...leases, bars: { ...leases.bars, [node]: bar } });
}

export interface Fencing {
  readonly node: NodeId;
  /** A person says that the nodes which are silent have ended. They then count as having promised. */
  readonly isVouched: boolean;
}

/** Whether a barred or retired node can hold no lease any more. */
export function isFenced(state: ClusterState, fencing: Fencing, reports: NodeReports): boolean {
  const { node } = fencing;
  const hasRunOut = (other: NodeId) => promiseOf(state, { node, by: other }, reports) <= reports.nowMs;
  return (
    reports.grantedUntilMs(node) <= reports.nowMs && hasQuorum(state, { ...fencing, promises: hasRunOut }, reports)
  );
}

/** Whether enough nodes are alive for a bar to fence the node. */
export function canBeFenced(state: ClusterState, fencing: Fencing, reports: NodeReports): boolean {
  return hasQuorum(state, { ...fencing, promises: reports.isAlive }, reports);
}

/** Whether the node's stored topology may be from before the cluster had leases. */
export function isUnawareOfLeases(state: ClusterState, node: NodeId, reports: NodeReports): boolean {
  const { leases } = state.settings;
  return leases?.formerGranters?.length === 0 && (reports.reportOf(node)?.keptEpoch ?? 0) < leases.sinceEpoch;
}

/** When the promise that one node has made about another takes effect; Infinity: it has made none. */
export function promiseOf(
  state: ClusterState,
  about: { readonly node: NodeId; readonly by: NodeId },
  reports: NodeReports,
): number {
  const report = reports.reportOf(about.by);
  // A report from before this bar may be about an earlier one.
  const isCurrent = (report?.keptEpoch ?? 0) >= (state.settings.leases?.bars[about.node]?.epoch ?? 0);
  return (isCurrent ? report?.promises.get(about.node) : undefined) ?? Number.POSITIVE_INFINITY;
}

function hasQuorum(
  state: ClusterState,
  { node, isVouched, promises }: Fencing & { readonly promises: (other: NodeId) => boolean },
  reports: NodeReports,
): boolean {
  const { leases } = state.settings;
  // A node that needs no grant cannot be fenced, so it must be known to have ended.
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
