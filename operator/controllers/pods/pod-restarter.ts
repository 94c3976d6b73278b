/**
 * Evicts the next pod of a rolling update.
 * It uses the Eviction API, so that the operator and `kubectl drain` share one disruption budget.
 * - The managers and the budget must allow the restart. This is checked before the pod's StatefulSet switches to the new
 *   revision, and again just before the eviction.
 * - `update.allowInterruption` decides whether a restart may interrupt slots.
 * - A restart waits for a limited time while the node's successors have a replay backlog, even with `allowInterruption`.
 * - The node has handed over its slots by then (cluster/steps/hand-over-slots.ts).
 * - If `update.maxUnavailable` is above 1, further nodes can restart at the same time (batch-restarter.ts).
 */

import { codeOf, messageOf } from "../../../node/base/errors.ts";
import { countOf, pluralize } from "../../../node/base/text/count-of.ts";
import type { RestartSafetyReply } from "../../../node/meta/api/manager-api.ts";
import { statusOf } from "../../kube/api-error.ts";
import { PODS } from "../../resources/kinds.ts";
import type { OperatorRuntime } from "../../runtime/operator-runtime.ts";
import { isSpecCurrent } from "../cluster/presence.ts";
import { type Blocker, POLL_MS, retry, WAITING_FOR_REPLAY } from "../core/task.ts";
import { forbiddenOf, isRightMissing } from "../forbidden.ts";
import { isTransient } from "../manager-poller.ts";
import type { ManagerPort } from "../manager-port.ts";
import { recordRestart, restartBatch } from "./batch-restarter.ts";
import type { PodRestart } from "./core/plan-update.ts";
import { countReplaceable, findRefusal } from "./pod-refusals.ts";
import type { RestartCall } from "./restart-call.ts";

/**
 * The retry interval for an eviction that a webhook or a second disruption budget refuses.
 * It is long because a person must fix the cause.
 */
const REFUSED_RETRY_MS = 10_000;

export const SPEC_CHANGED: Blocker = retry("Updating", "the PikaCluster was changed meanwhile");

/**
 * Checks whether the pod may restart now, without changing anything.
 * Returns a blocker if the managers or a disruption budget forbid the restart, or if Kubernetes would refuse the replacement pod.
 * If the check itself fails, the error is returned as a blocker too, so that it holds up only this pod.
 */
export async function findRestartBlocker(step: PodRestart, call: RestartCall): Promise<Blocker | undefined> {
  try {
    const { blocker } = await judgeRestart(step, call);
    return blocker ?? (await evict(step, call, true)).blocker ?? (await foreseeRefusal(step, call));
  } catch (error) {
    return retry("Failed", messageOf(error), REFUSED_RETRY_MS);
  }
}

async function foreseeRefusal(
  { pod, set }: PodRestart,
  { runtime, signal }: RestartCall,
): Promise<Blocker | undefined> {
  if (!set) return undefined;
  const { name = "" } = pod.metadata;
  const refusal = await findRefusal({ set, name, leaving: pod }, { client: runtime.client, signal });
  if (refusal === undefined) return undefined;
  const [reason, cause] = refusal.isRightMissing
    ? (["Forbidden", "the operator cannot test"] as const)
    : (["PodsRefused", "Kubernetes would refuse"] as const);
  return retry(
    reason,
    `${name} is not restarted, because ${cause} its replacement: ${refusal.message}`,
    REFUSED_RETRY_MS,
  );
}

/** Returns the restart with its batch reduced to the number of new pods for which the quotas have room. */
export async function fitBatch(step: PodRestart, { runtime, signal }: RestartCall): Promise<PodRestart> {
  const { batch, ...alone } = step;
  if (!batch || !step.set) return step;
  const count = await countReplaceable(step.set, [step.pod, ...batch.candidates], { client: runtime.client, signal });
  if (count > batch.candidates.length || count >= batch.maxUnavailable) return step;
  return count > 1 ? { ...step, batch: { ...batch, maxUnavailable: count } } : alone;
}

/** Evicts the pod, and then the rest of its batch. Returns the blocker, if one prevents the eviction. */
export async function restartPod(step: PodRestart, call: RestartCall): Promise<Blocker | undefined> {
  const { runtime, signal } = call;
  const name = step.pod.metadata.name ?? "";
  const { blocker, interrupted } = await judgeRestart(step, call);
  if (blocker) return blocker;
  // Confirm the spec with the API server, because a stale cache would restart pods with an old spec.
  // Restarts are rare, so the extra read costs little.
  if (!(await isSpecCurrent(call))) return SPEC_CHANGED;
  if (!(await podExists(step.pod, runtime, signal))) return undefined;
  if (!runtime.isLeading) return undefined;
  const eviction = await evict(step, call, false);
  if (!eviction.isDone) return eviction.blocker;
  const pause =
    interrupted > 0
      ? `; ${countOf(interrupted, "slot")} without another in-sync replica ${pluralize(interrupted, "is", "are")} interrupted`
      : "";
  recordRestart(call, interrupted > 0 ? "Warning" : "Normal", `restarting ${name}${pause}`);
  if (step.batch && interrupted === 0) await restartBatch(step.pod, step.batch, call);
  return undefined;
}

/** Whether the managers and the spec allow a node to restart, and how many slots the restart would interrupt. */
async function judgeRestart(
  { pod, role, isBroken }: PodRestart,
  { port, spec, holdForReplay }: RestartCall,
): Promise<{ readonly blocker?: Blocker; readonly interrupted: number }> {
  if (role !== "node" || isBroken) return { interrupted: 0 };
  const name = pod.metadata.name ?? "";
  const safety = port && (await askSafety(port, name));
  if (!safety)
    return { blocker: retry("Updating", `no manager can confirm that ${name} is safe to restart`), interrupted: 0 };
  const wait = holdForReplay?.({ name, id: pod.metadata.uid ?? name, safety });
  if (wait !== undefined) return { blocker: retry(WAITING_FOR_REPLAY, wait), interrupted: 0 };
  const { isSafe, blockerCount, blockers } = safety;
  if (isSafe) return { interrupted: 0 };
  if (spec.update.allowInterruption) return { interrupted: blockerCount };
  const [first] = blockers;
  const why = first ? ` (${first.table} slot ${first.slot}: ${first.reason})` : "";
  const blocker = retry("RestartUnsafe", `${name}: ${countOf(blockerCount, "slot")} would refuse writes${why}`);
  return { blocker, interrupted: blockerCount };
}

/**
 * Matches the message of an eviction that a PodDisruptionBudget has refused.
 * The status code is not enough, because webhooks and rate limits also return 429.
 */
const BUDGET_REFUSAL = /violate the pod's disruption budget/;

/**
 * Evicts the pod. If the API server refuses, returns a blocker that asks for a retry.
 * The cluster's own disruption budget routinely refuses (HTTP 429), because it drops to 0 after each restart.
 * That is reported as `Updating`, a normal wait.
 * A user's additional budget is not mistaken for it, because Kubernetes answers 500 for a pod with two budgets.
 */
async function evict(
  { pod, hasBudget }: PodRestart,
  { runtime, signal }: RestartCall,
  isDryRun: boolean,
): Promise<{ readonly isDone: boolean; readonly blocker?: Blocker }> {
  try {
    return { isDone: await runtime.client.evict(PODS, pod, { signal, isDryRun }) };
  } catch (error) {
    const status = statusOf(error);
    if (status === undefined) throw error;
    if (hasBudget && status === 429 && BUDGET_REFUSAL.test(messageOf(error))) {
      const message = `${pod.metadata.name} is next, and waits until the cluster's PodDisruptionBudget allows its restart`;
      return { isDone: false, blocker: retry("Updating", message) };
    }
    const missing = isRightMissing(error) ? forbiddenOf(error) : undefined;
    const why = `${pod.metadata.name} may not be evicted now: ${messageOf(error)}`;
    const afterMs = status === 429 ? POLL_MS : REFUSED_RETRY_MS;
    return { isDone: false, blocker: missing ?? retry("EvictionBlocked", why, afterMs) };
  }
}

/** The restart-safety reply to assume for a node that the managers do not know. It has no replicas, so restarting it is safe. */
const UNKNOWN: RestartSafetyReply = { isSafe: true, blockers: [], blockerCount: 0 };

/** Asks the managers whether the node is safe to restart. Returns undefined while they are temporarily unavailable. */
async function askSafety(port: ManagerPort, node: string): Promise<RestartSafetyReply | undefined> {
  try {
    return await port.restartSafety(node);
  } catch (error) {
    if (isTransient(error)) return undefined;
    if (codeOf(error) === "NotFound") return UNKNOWN;
    throw error;
  }
}

/**
 * Asks the API server whether the pod with this UID still exists. The cache may show a pod that has already been replaced.
 * Trying to evict such a pod is harmful, although the request fails. The API server first records the pod's name as disrupted in
 * the PodDisruptionBudget. The new pod of that name then counts as down for two minutes, which blocks all other evictions.
 */
export async function podExists(
  { metadata }: PodRestart["pod"],
  runtime: OperatorRuntime,
  signal: AbortSignal,
): Promise<boolean> {
  const { namespace = "", name = "", uid } = metadata;
  const now = await runtime.client.get(PODS, { namespace, name }, { signal });
  return now?.metadata.uid === uid && now?.metadata.deletionTimestamp === undefined;
}
