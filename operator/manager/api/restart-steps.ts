/**
 * Handles the API calls before planned restarts: handing over a node's slots, and choosing the nodes that may restart with it.
 * Each call chooses and reserves its nodes in a single change of the metadata.
 */

import { present } from "../../../node/base/assert.ts";
import type {
  PrepareRestartReply,
  PrepareRestartRequest,
  RestartBatchReply,
  RestartBatchRequest,
} from "../../../node/meta/api/restarts-api.ts";
import { WARMING_LIMIT_MS, type WarmingProgress } from "../../../node/meta/api/warming-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import { isBarred } from "../../../node/meta/lease-rules.ts";
import { type ClusterState, findNode, memberIds } from "../core/cluster-state.ts";
import { findSlots } from "../core/slot-changes.ts";
import { isLed } from "../core/status.ts";
import type { LeaderSession } from "../leader-session.ts";
import { type BatchLimit, type BatchView, chooseBatch, type RestartBatch } from "../restarts/core/restart-batch.ts";
import type { Preparation } from "../restarts/reservations.ts";
import type { Question } from "./answers.ts";
import { type ApiReply, answer, fault, refuseWhileSettling } from "./api-reply.ts";
import { describeRelief } from "./leadership-steps.ts";

const LIMITS: Readonly<Record<BatchLimit, string>> = {
  FirstNode: "the first node's slots cannot spare it",
  SharedSlot: "a slot shared with a node that is down or restarting",
  NotInSync: "not ready, or a replica that is behind or cannot lead",
  Backlog: "followers with a replay backlog",
  MaxUnavailable: "maxUnavailable is reached",
  Majority: "a majority must stay",
  Interruption: "the restart would interrupt slots",
};

export async function answerRestartBatch(
  { session, state }: Question,
  name: string,
  request: RestartBatchRequest,
): Promise<ApiReply> {
  const first = findNode(state, name)?.node.id;
  if (first === undefined) return fault("NotFound", `there is no node ${name}`);
  const refusal = refuseWhileSettling(session);
  if (refusal !== undefined) return refusal;
  let batch: RestartBatch | undefined;
  const committed = await session.change((current) => {
    batch = chooseBatch(
      current,
      { ...request, first, candidates: idsOf(current, request.candidates) },
      viewOf(session, current),
    );
    return batch.nodes.length === 0 ? current : session.restarts.reserve(current, [first, ...batch.nodes]);
  });
  const { nodes, stayingCount, waiting } = present(batch, "the batch of a committed change");
  // Plan now, so that the hand-overs do not wait for the next tick.
  if (nodes.length > 0) void session.plan();
  const limit = describeLimits(waiting);
  const reply: RestartBatchReply = {
    clusterId: committed.clusterId,
    epoch: committed.epoch,
    nodes: namesOf(committed, nodes),
    staying: stayingCount,
    members: memberIds(committed).length,
    ...(limit !== undefined && { limit }),
  };
  return answer(reply);
}

export async function answerPrepareRestart(
  { session, state }: Question,
  name: string,
  { batch, wait }: PrepareRestartRequest,
): Promise<ApiReply> {
  const first = findNode(state, name)?.node.id;
  if (first === undefined) return fault("NotFound", `there is no node ${name}`);
  const refusal = refuseWhileSettling(session);
  if (refusal !== undefined) return refusal;
  const { restarts, clock } = session;
  let preparation: Preparation | undefined;
  const committed = await session.change((current) => {
    preparation = restarts.preparationOf(current, first);
    const next = preparation ? current : restarts.abandon(current);
    if (preparation === undefined) {
      const chosen =
        batch &&
        chooseBatch(next, { ...batch, first, candidates: idsOf(next, batch.candidates) }, viewOf(session, next));
      const sinceMs = clock.monotonicMs() - (wait?.waitedMs ?? 0);
      preparation = { first, others: chosen?.nodes ?? [], limit: chosen && describeLimits(chosen.waiting), sinceMs };
    }
    const leftMs = Math.max(0, preparation.sinceMs + WARMING_LIMIT_MS - clock.monotonicMs());
    for (const node of [first, ...preparation.others]) session.leadership.warmings.limit(node, leftMs);
    return restarts.prepare(next, preparation, idsOf(next, wait?.evicted ?? []));
  });
  // Plan now, so that the warming does not wait for the next tick.
  if (committed.nodes !== state.nodes) void session.plan();
  return answer(describePreparation(session, committed, present(preparation, "the preparation of a committed change")));
}

function describePreparation(
  session: LeaderSession,
  state: ClusterState,
  { first, others, limit, sinceMs }: Preparation,
): PrepareRestartReply {
  const nodes = [first, ...others];
  const reliefs = nodes.map((node) => describeRelief(session, node));
  const sum = (field: "pending" | "kept") => reliefs.reduce((total, relief) => total + relief[field], 0);
  const warming = combineProgress(reliefs.flatMap((relief) => relief.warming ?? []));
  // A new leader may still need entries from the old one, so the old one must not stop before the new one serves.
  const view = session.leadership.viewOf(state);
  const findStarting = () =>
    findSlots(state, (slot) => {
      const leader = slot.replicas[slot.leader]?.node;
      const isElsewhere = leader !== undefined && !nodes.includes(leader) && view.isAlive(leader);
      return isElsewhere && slot.replicas.some(({ node }) => nodes.includes(node)) && !isLed(slot, view);
    });
  return {
    clusterId: state.clusterId,
    epoch: state.epoch,
    pending: sum("pending"),
    kept: sum("kept"),
    ...(warming && { warming }),
    nodes: namesOf(state, others),
    ...(limit !== undefined && { limit }),
    isPrepared: sum("pending") === 0 && findStarting().length === 0,
    wait: {
      waitedMs: Math.floor(session.clock.monotonicMs() - sinceMs),
      evicted: namesOf(
        state,
        nodes.filter((node) => session.restarts.ownsEviction(node)),
      ),
    },
  };
}

/** A batch is as far as its slowest node. */
function combineProgress(all: readonly WarmingProgress[]): WarmingProgress | undefined {
  if (all.length === 0) return undefined;
  const sentBytes = all.reduce((total, one) => total + one.sentBytes, 0);
  return { percent: Math.min(...all.map(({ percent }) => percent)), sentBytes };
}

function describeLimits(waiting: RestartBatch["waiting"]): string | undefined {
  const groups = [...Map.groupBy(waiting.values(), (limit) => limit)];
  return groups.map(([limit, { length }]) => `${LIMITS[limit]} (${length})`).join("; ") || undefined;
}

/** Unknown names are ignored. */
function idsOf(state: ClusterState, names: readonly string[]): NodeId[] {
  return names.flatMap((name) => findNode(state, name)?.node.id ?? []);
}

function namesOf(state: ClusterState, nodes: readonly NodeId[]): string[] {
  return nodes.flatMap((id) => state.nodes.get(id)?.node.name ?? []);
}

/**
 * Returns the view of the nodes that is used to choose a restart batch. A restarted node counts as serving only once all peers
 * have a link to it. The operator also waits for these links after a restart.
 */
function viewOf(session: LeaderSession, state: ClusterState): BatchView {
  const view = session.leadership.viewOf(state);
  const reports = memberIds(state).flatMap((node) => (view.isAlive(node) ? (view.reportOf(node)?.peers ?? []) : []));
  const unreached = new Set(reports.filter(({ isReachable }) => !isReachable).map(({ node }) => node));
  const isServing = (node: NodeId) =>
    view.isAlive(node) &&
    Number.isFinite(view.reportOf(node)?.readySinceMs) &&
    !view.isAbsent(node) &&
    !unreached.has(node) &&
    !isBarred(state.settings.leases, node);
  return { ...view, positionOf: (id) => session.shown.positionOf(id), isServing };
}
