/**
 * Decides when to add nodes automatically, up to `spec.nodes.maxReplicas` (docs/operations/automatic.md). Pure.
 * A scale-out writes the new node count, and the measurements that justify it, to the status.
 * The next reconcile creates the pods.
 * Invariants:
 * - A scale-out needs a balanced cluster and a fresh report from every node.
 * - A scale-out adds at most one node per zone, and never lowers the count.
 * - A refused volume expansion justifies a scale-out only if it was refused in this reconcile.
 *   After an older refusal, the expansion may have become possible.
 */

import { countOf } from "../../../../node/base/text/count-of.ts";
import { listSome } from "../../../../node/base/text/list-some.ts";
import type { NodeReply } from "../../../../node/meta/api/manager-api.ts";
import { BUSY_MINUTES, BUSY_PERCENT, type ReliefBlocker } from "../../../../node/meta/api/pressure-api.ts";
import { growSpread, totalOf } from "../../../resources/node-spread.ts";
import type { ClusterObservation, LeadingManager } from "../../core/cluster-observation.ts";
import { makeCondition, type Why } from "../../core/conditions.ts";
import { keepConditions, type Report } from "../../core/health/notices.ts";
import {
  type ClaimFacts,
  EXPANSION_DEADLINE_MINUTES,
  findVolumeNeed,
  isShort,
  judgeGrowth,
} from "../../volumes/core/volume-growth.ts";
import { wantedNodeCount } from "./node-count.ts";
import { isReady, podsOf } from "./node-sets.ts";
import type { SpreadPlan } from "./plan-spread.ts";

export const SCALING_OUT = "ScalingOut";
export const SCALE_OUT_BLOCKED = "ScaleOutBlocked";
const CONDITIONS = [SCALING_OUT, SCALE_OUT_BLOCKED];
const NOT_SETTLED = "NotSettled";
/** The reasons of `ScaleOutBlocked` that usually clear without manual action. */
export const SCALE_OUT_WAITS: readonly string[] = ["ExpansionPending", "RecentMoves", NOT_SETTLED];
const UNTIL_BALANCED = "the replicas have moved (see the condition Balanced)";
const NO_FACTS: ClaimFacts = { refused: new Set(), unchangedMs: new Map() };

/**
 * How long to wait after a move for its source node to free the disk space, by the state of the disk.
 * The fuller the disk, the shorter the wait.
 */
const RECLAIM_MINUTES = { ok: 30, low: 10, full: 2 };
/** If a node's data make up less than this share of the used space on its disk, moving replicas off the node gains nothing. */
const LEAST_DATA_SHARE = 1 / 4;
/**
 * A forecast that a disk will fill up causes a scale-out only once this share of the usable space is used.
 * Otherwise a short burst of writes to a nearly empty disk could add nodes permanently.
 */
const FORECAST_FROM_SHARE = 1 / 2;

export interface ScaleOut extends Report {
  /** The desired number of nodes, including those that were added automatically. It is stored in the status. */
  readonly nodeCount: number;
}

/** A node that is short of disk space or CPU time. */
interface Need {
  readonly node: NodeReply;
  readonly reason: "DisksFilling" | "ThreadsBusy";
  readonly figures: string;
  /** Why no nodes are added to relieve this node: more nodes would not help, or it is too early to tell. */
  readonly blocker: Why | undefined;
  /** True if it is not known yet whether the node's volume can be expanded instead of adding nodes. A later reconcile finds out. */
  readonly isUnconfirmed?: boolean;
}

/**
 * Decides whether to add nodes. Returns the node count and the scale-out conditions.
 * @param plan the planned spread of nodes over zones. Undefined if the spec is not applied.
 */
export function planScaleOut(
  observation: ClusterObservation,
  plan: SpreadPlan | undefined,
  facts: ClaimFacts = NO_FACTS,
): ScaleOut {
  const { live, spec, manager } = observation;
  const nodeCount = wantedNodeCount(observation);
  if (spec.nodes.maxReplicas === undefined || spec.suspend) return { nodeCount, conditions: [] };
  // A user has changed the node count, so the previous conditions are outdated.
  if (nodeCount !== live.status?.nodes?.desired) return { nodeCount, conditions: [] };
  const waiting = { nodeCount, ...keepConditions(live.status, (type) => CONDITIONS.includes(type)) };
  if (manager.kind === "Unavailable" || !plan) return waiting;
  const { moves, pressure } = manager.status;
  if (!moves || !pressure) return waiting;
  const wait = (until: string): ScaleOut => ({ nodeCount, ...reportWait(observation, manager, { facts, until }) });
  if (!isSettled(observation, plan)) return wait("all nodes are ready, and none is being added or drained");
  if (moves.running + moves.pending > 0) return wait(UNTIL_BALANCED);
  const needs = [...listDiskNeeds(observation, manager, facts), ...listThreadNeeds(manager)];
  const helped = needs.filter(({ blocker }) => blocker === undefined);
  const block = (why: Why | undefined): ScaleOut => ({
    nodeCount,
    conditions: why ? [makeCondition(SCALE_OUT_BLOCKED, true, why)] : [],
  });
  if (!moves.isBalanced) {
    if (spec.placement.rebalance === "Automatic") return wait(UNTIL_BALANCED);
    const remedy = "run `kubectl pika rebalance`, since spec.placement.rebalance is Manual";
    return block(needs[0] && { reason: "RebalanceNeeded", message: `${describeNeeds(needs)}: ${remedy}` });
  }
  if (helped.length === 0) {
    const blockers = needs.flatMap(({ blocker }) => blocker ?? []);
    return block(blockers.find(({ reason }) => !SCALE_OUT_WAITS.includes(reason)) ?? blockers[0]);
  }
  const zones = spec.nodes.zones.map(({ name }) => name);
  const fullCount = nodeCount + Math.max(1, zones.length);
  const nextCount = Math.min(fullCount, spec.nodes.maxReplicas);
  const grown = growSpread(plan.spread, zones, nextCount);
  const getsNode = ({ node }: Need) => (grown.get(node.zone) ?? 0) > (plan.spread.get(node.zone) ?? 0);
  // If a table has a replica in every zone, its replicas cannot move between zones, so a new node relieves only its own zone.
  // The scale-out is then blocked if `maxReplicas` leaves no new node for the zone of an overloaded node.
  const isBoundToZones = manager.tables.some(({ replicas, spec }) => replicas >= zones.length || spec.placement?.zones);
  if (nextCount <= nodeCount || (nextCount < fullCount && isBoundToZones && !helped.every(getsNode))) {
    const remedy = `raise spec.nodes.maxReplicas to ${fullCount} or more`;
    const message = `${describeNeeds(helped)}, and the cluster has ${countOf(nodeCount, "node")}: ${remedy}`;
    return block({ reason: "MaxReplicasReached", message });
  }
  const confirmed = helped.filter(({ isUnconfirmed }) => !isUnconfirmed);
  if (confirmed[0] === undefined) return block(undefined);
  const { reason, figures } = confirmed[0];
  const message = `${nodeCount} → ${nextCount} nodes (at most ${spec.nodes.maxReplicas}), because ${describeNeeds(confirmed)}: ${figures}`;
  return { nodeCount: nextCount, conditions: [makeCondition(SCALING_OUT, true, { reason, message })] };
}

/**
 * Returns the scale-out conditions while no node may be added, because the cluster is still changing.
 * Normally the previous conditions are kept. But if a disk is full, the user must see why no node is added.
 * If no previous condition says why, the result is `ScaleOutBlocked` with the reason `NotSettled`.
 */
function reportWait(
  observation: ClusterObservation,
  manager: LeadingManager,
  { facts, until }: { readonly facts: ClaimFacts; readonly until: string },
): Report {
  const { conditions } = keepConditions(observation.live.status, (type) => CONDITIONS.includes(type));
  const kept = conditions.filter(({ reason }) => reason !== NOT_SETTLED);
  const full = listMembers(manager).filter(
    (node) => isFull(node) && findVolumeNeed(observation, node) && judgeGrowth(observation, node, facts) !== "grows",
  );
  if (full.length === 0 || kept.some(({ reason }) => !SCALE_OUT_WAITS.includes(reason))) return { conditions: kept };
  const message = `the disk is full on ${listSome(full.map(({ name }) => name))}, but no node is added until ${until}`;
  return { conditions: [makeCondition(SCALE_OUT_BLOCKED, true, { reason: NOT_SETTLED, message })] };
}

function isFull({ load }: NodeReply): boolean {
  return load?.disk?.state === "Full";
}

/** Whether the cluster has exactly the desired number of nodes, and all of them are ready and report their load. */
function isSettled(observation: ClusterObservation, plan: SpreadPlan): boolean {
  const { live, manager } = observation;
  if (manager.kind === "Unavailable" || manager.cluster.clusterId !== live.status?.clusterID) return false;
  const nodeCount = wantedNodeCount(observation);
  const members = listMembers(manager);
  const counts = [
    manager.cluster.spec?.nodes,
    totalOf(plan.spread),
    podsOf(observation, "node").filter(isReady).length,
    members.length,
    members.filter(({ state, isAlive, isReady, load }) => state === "active" && isAlive && isReady && load).length,
  ];
  // Require that all nodes have applied `spec.nodes.config`.
  // It may set the disk watermark, on which the usable space that a node reports depends.
  const hasOptions = !manager.status.behind?.config.length;
  return counts.every((count) => count === nodeCount) && hasOptions && plan.steps.length === 0 && !plan.progress;
}

function listMembers({ nodes }: LeadingManager): NodeReply[] {
  return nodes.filter(({ state }) => state !== "retired");
}

function listDiskNeeds(observation: ClusterObservation, manager: LeadingManager, facts: ClaimFacts): Need[] {
  const members = listMembers(manager);
  const holders = members.filter(({ replicas }) => replicas > 0);
  const filling = holders.flatMap((node) => {
    const need = findVolumeNeed(observation, node);
    return need && need.usedBytes >= FORECAST_FROM_SHARE * need.usableBytes ? { node, need } : [];
  });
  // After replicas have moved, the next scale-out normally waits,
  // because compaction has yet to free their space on the old nodes.
  // Skip that wait if all disks are filling, even those of the new nodes.
  // Those hold no leftovers, so they show how full the old nodes will still be after compaction.
  const movedAgoMs =
    filling.length < holders.length ? measureSinceMoves(observation, manager) : Number.POSITIVE_INFINITY;
  return filling.flatMap(({ node, need }) => {
    const outlook = judgeGrowth(observation, node, facts);
    if (outlook === "grows") return [];
    const delay = outlook === "pending" ? explainExpansion(node) : explainReclaim(node, movedAgoMs);
    const subject = `the disk of ${node.name} is filling and cannot grow`;
    const remedy = "enlarge the volumes (spec.nodes.storage)";
    const found = manager.status.pressure?.find((one) => one.node === node.name)?.diskBlocker;
    const isForeign = (node.load?.diskBytes ?? 0) < LEAST_DATA_SHARE * need.usedBytes;
    const foreign: Why = {
      reason: "OtherFiles",
      message: `${subject}, mostly with other files: remove them, or ${remedy}`,
    };
    const blocker = isForeign ? foreign : explainBlocker(found ?? findIdle(node, members), { subject, remedy });
    const isUnconfirmed = outlook === "unconfirmed";
    return { node, reason: "DisksFilling" as const, figures: need.text, blocker: delay ?? blocker, isUnconfirmed };
  });
}

function explainExpansion({ name }: NodeReply): Why {
  const rule = `its disk space is low and the expansion has made no progress for ${EXPANSION_DEADLINE_MINUTES} minutes`;
  return {
    reason: "ExpansionPending",
    message: `the disk of ${name} is filling, but its volume is being expanded: no node is added for it until ${rule}`,
  };
}

function explainReclaim(node: NodeReply, movedAgoMs: number): Why | undefined {
  const minutes = RECLAIM_MINUTES[isFull(node) ? "full" : isShort(node) ? "low" : "ok"];
  if (movedAgoMs >= minutes * 60_000) return undefined;
  const subject = `the disk of ${node.name} is ${isFull(node) ? "full" : "filling"}`;
  return {
    reason: "RecentMoves",
    message: `${subject}, but it may still return the space of moved replicas: no node is added for it until ${minutes} minutes after the last move, unless you raise spec.nodes.replicas`,
  };
}

/**
 * Returns the time since the last replica move, in ms.
 * Moves of any cause count, including a node replacement and a manual scale-out.
 */
function measureSinceMoves(observation: ClusterObservation, { status }: LeadingManager): number {
  const movedMs = status.moves?.progressedMs;
  if (movedMs !== undefined) return observation.nowMs - movedMs;
  if (!observation.live.status?.nodes?.added) return Number.POSITIVE_INFINITY;
  // Nodes were added, but this manager was elected after the resulting moves, and does not know when they ended.
  // Approximate that time by the creation time of the newest node pod.
  const createdMs = podsOf(observation, "node").map(
    ({ metadata }) => Date.parse(metadata.creationTimestamp ?? "") || 0,
  );
  return observation.nowMs - Math.max(...createdMs);
}

function listThreadNeeds(manager: LeadingManager): Need[] {
  const members = listMembers(manager);
  return (manager.status.pressure ?? []).flatMap(({ node: name, busyPercent, threadBlocker }) => {
    const node = members.find((member) => member.name === name);
    if (!node || busyPercent === undefined) return [];
    const words = { subject: `the thread of ${name} stays busy`, remedy: "limit it with quota.maxOpsPerSecond" };
    return {
      node,
      reason: "ThreadsBusy" as const,
      figures: `${name} is ${busyPercent} % busy, and has been above ${BUSY_PERCENT} % for ${BUSY_MINUTES} minutes`,
      blocker: explainBlocker(threadBlocker ?? findIdle(node, members), words),
    };
  });
}

type Blocker = ReliefBlocker | { readonly idle: string };

/**
 * Returns a blocker for the scale-out if a node in the same zone holds no replicas.
 * If balancing has left that node empty, it would leave a new node empty too.
 */
function findIdle({ zone }: NodeReply, members: readonly NodeReply[]): Blocker | undefined {
  const idle = members.find((other) => other.zone === zone && other.replicas === 0);
  return idle && { idle: idle.name };
}

/** Explains why more nodes would not help. The message contains no measurements, so that the status does not keep changing. */
function explainBlocker(
  blocker: Blocker | undefined,
  { subject, remedy }: { readonly subject: string; readonly remedy: string },
): Why | undefined {
  if (blocker === undefined) return undefined;
  const describe = (reason: Why["reason"], why: string, other?: string): Why => ({
    reason,
    message: `${subject}, but more nodes would not help, because ${why}: ${other ? `${other}, or ` : ""}${remedy}`,
  });
  if ("idle" in blocker)
    return describe("NothingToMove", `${blocker.idle} got no replica`, "check the tables' placement");
  const table = `table ${blocker.table}`;
  switch (blocker.kind) {
    case "Together":
      return describe("LeadersTogether", `${table} has leaders: Together`, "set leaders: Spread");
    case "OneSlot":
      return describe("OneSlot", `slot ${blocker.slot} of ${table} is most of it`, "spread those keys over more slots");
    case "Placement":
      return describe("NothingToMove", `${table} names its nodes`, "widen its placement");
    case "Everywhere":
      return describe("NothingToMove", `a new node would hold all of ${table} too`, "raise spec.nodes.replicas");
    case "FewBusy":
      return describe(
        "FewNodesBusy",
        `the other leaders of ${table} have time`,
        "look at its hottest keys and its clients",
      );
    default:
      return describe("NothingToMove", `of ${table} (${blocker.kind})`);
  }
}

function describeNeeds(needs: readonly Need[]): string {
  const reason = needs[0]?.reason;
  const names = listSome(needs.filter((need) => need.reason === reason).map(({ node }) => node.name));
  return reason === "DisksFilling" ? `disks are filling and cannot grow on ${names}` : `threads stay busy on ${names}`;
}
