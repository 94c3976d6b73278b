/**
 * Restarts several node pods at once, after the batch's first pod was evicted (docs/operator.md, "Batches").
 *
 * The disruption budget allows one eviction. The first eviction uses it up, so `kubectl drain` cannot take down another node.
 * The operator then gives the batch's other pods a label that excludes them from this budget, and evicts them.
 * Webhooks and other budgets still apply.
 *
 * Invariant: it is safe for the operator to crash after any step. The next reconcile removes the labels, and the manager releases
 * the nodes that it reserved for the batch.
 */

import { messageOf, OperatingError } from "../../../node/base/errors.ts";
import { listSome } from "../../../node/base/text/list-some.ts";
import type { RestartBatchReply } from "../../../node/meta/api/restarts-api.ts";
import { isOtherUid, statusOf } from "../../kube/api-error.ts";
import { RESTARTING_LABEL, selectorOf } from "../../resources/child-names.ts";
import { PODS } from "../../resources/kinds.ts";
import { recordEvent } from "../cluster/cluster-events.ts";
import type { Pod } from "../core/cluster-observation.ts";
import { type BatchPlan, findChangedPod } from "./core/plan-batch.ts";
import type { RestartCall } from "./restart-call.ts";

/**
 * Evicts the other pods of the batch, after `first` has been evicted.
 * @throws if the API server does not answer, or refuses a request other than an eviction.
 */
export async function restartBatch(first: Pod, plan: BatchPlan, call: RestartCall): Promise<void> {
  const alone = (why: string) => recordRestart(call, "Normal", `${podName(first)} restarts alone: ${why}`);
  const reply = await reserve(first, plan, call);
  if (typeof reply === "string") return alone(reply);
  const chosen = plan.candidates.filter((pod) => reply.nodes.includes(podName(pod)));
  if (chosen.length === 0) return alone(`no other node may go: ${reply.limit ?? "the managers know none of them"}`);
  if (!call.runtime.isLeading) return;
  // If the labelled pods make up a whole StatefulSet, Kubernetes leaves that StatefulSet out of the budget altogether.
  // An open budget would then see no pod missing, and allow another eviction.
  if (!(await call.closeBudget?.())) return alone("the nodes' PodDisruptionBudget cannot be closed");
  await Promise.all(chosen.map((pod) => setRestartingLabel(pod, "true", call)));
  const change = findChangedPod(first, plan, await listNodePods(call));
  if (change !== undefined) return alone(change);
  if (!call.runtime.isLeading) return;
  const evictions = await Promise.all(chosen.map((pod) => evict(pod, call)));
  const names = chosen.filter((_, index) => evictions[index]).map(podName);
  if (names.length === 0) return;
  const figures = `${names.length + 1} of at most ${plan.maxUnavailable} nodes are down, and ${reply.staying + chosen.length - names.length} of ${reply.members} stay`;
  const rest = reply.limit === undefined ? "" : `; others wait: ${reply.limit}`;
  recordRestart(call, "Normal", `restarting ${listSome(names)} together with ${podName(first)}: ${figures}${rest}`);
}

/**
 * Asks the managers to choose and reserve the nodes of the batch. Returns their reply, or an error message.
 * If a batch has handed over already, only its nodes are offered. The managers then confirm that their restart is still safe.
 */
async function reserve(
  first: Pod,
  { candidates, maxUnavailable }: BatchPlan,
  { port, preparedBatchOf }: RestartCall,
): Promise<RestartBatchReply | string> {
  const prepared = preparedBatchOf?.(first.metadata.uid ?? podName(first));
  const names = candidates.map(podName).filter((name) => prepared?.nodes.includes(name) ?? true);
  try {
    const reply = await port?.restartBatch(podName(first), { candidates: names, maxUnavailable });
    return reply ? { ...reply, limit: reply.limit ?? prepared?.limit } : "no manager can be asked";
  } catch (error) {
    if (!(error instanceof OperatingError)) throw error;
    return messageOf(error);
  }
}

export async function setRestartingLabel(
  { metadata: { namespace = "", name = "", uid } }: Pod,
  value: string | null,
  { runtime, signal }: Pick<RestartCall, "runtime" | "signal">,
): Promise<void> {
  const body = { metadata: { uid, labels: { [RESTARTING_LABEL]: value } } };
  try {
    await runtime.client.merge(PODS, { scope: { namespace, name }, body, signal });
  } catch (error) {
    if (statusOf(error) !== 404 && statusOf(error) !== 409 && !isOtherUid(error)) throw error;
  }
}

/** Lists the node pods from the API server, because the cache may be stale. */
async function listNodePods({ runtime, cluster, signal }: RestartCall): Promise<readonly Pod[]> {
  const { namespace = "", name = "" } = cluster.metadata;
  const labelSelector = Object.entries(selectorOf(name, "node"))
    .map((pair) => pair.join("="))
    .join(",");
  return (await runtime.client.listPage(PODS, { namespace, parameters: { labelSelector }, signal })).items;
}

/** Returns whether the pod was evicted. If the eviction is refused, the pod restarts later in the update. */
async function evict(pod: Pod, call: RestartCall): Promise<boolean> {
  try {
    return await call.runtime.client.evict(PODS, pod, { signal: call.signal });
  } catch (error) {
    if (statusOf(error) === undefined) throw error;
    recordRestart(call, "Warning", `${podName(pod)} is left out of its batch: ${messageOf(error)}`);
    return false;
  }
}

export function recordRestart(call: RestartCall, type: "Normal" | "Warning", message: string): void {
  recordEvent(call, { type, reason: "Renewing", action: "Update", message });
}

function podName({ metadata }: Pod): string {
  return metadata.name ?? "";
}
