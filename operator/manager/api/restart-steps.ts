/**
 * Handles the API call that chooses which nodes may restart at the same time.
 * It chooses and reserves those nodes in a single change of the metadata.
 */

import { present } from "../../../node/base/assert.ts";
import type { RestartBatchReply, RestartBatchRequest } from "../../../node/meta/api/restarts-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import { isBarred } from "../../../node/meta/lease-rules.ts";
import { type ClusterState, findNode, memberIds } from "../core/cluster-state.ts";
import type { LeaderSession } from "../leader-session.ts";
import { type BatchLimit, type BatchView, chooseBatch, type RestartBatch } from "../restarts/core/restart-batch.ts";
import type { Question } from "./answers.ts";
import { type ApiReply, answer, fault } from "./api-reply.ts";
import { levelFault } from "./leadership-steps.ts";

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
  { candidates, maxUnavailable }: RestartBatchRequest,
): Promise<ApiReply> {
  const first = findNode(state, name)?.node.id;
  if (first === undefined) return fault("NotFound", `there is no node ${name}`);
  const { settlingReason } = session;
  const refusal =
    levelFault(state) ?? (settlingReason === undefined ? undefined : fault("ManagerSettling", settlingReason));
  if (refusal !== undefined) return refusal;
  let batch: RestartBatch | undefined;
  const committed = await session.change((current) => {
    const ids = candidates.flatMap((one) => findNode(current, one)?.node.id ?? []);
    batch = chooseBatch(current, { first, candidates: ids, maxUnavailable }, viewOf(session, current));
    return batch.nodes.length === 0 ? current : session.restarts.reserve(current, [first, ...batch.nodes]);
  });
  const { nodes, stayingCount, waiting } = present(batch, "the batch of a committed change");
  // Plan now, so that the hand-overs do not wait for the next tick.
  if (nodes.length > 0) void session.plan();
  const limits = [...Map.groupBy(waiting.values(), (limit) => limit)].map(
    ([limit, { length }]) => `${LIMITS[limit]} (${length})`,
  );
  const reply: RestartBatchReply = {
    clusterId: committed.clusterId,
    epoch: committed.epoch,
    nodes: nodes.map((id) => present(committed.nodes.get(id), "a node of the batch").node.name),
    staying: stayingCount,
    members: memberIds(committed).length,
    ...(limits.length > 0 && { limit: limits.join("; ") }),
  };
  return answer(reply);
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
