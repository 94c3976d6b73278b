/** The steps that restart a cluster's pods, and that bring missing pods back. */

import { isOtherUid, statusOf } from "../../../kube/api-error.ts";
import { RESTARTING_LABEL, RETRIED_AT } from "../../../resources/child-names.ts";
import { STATEFUL_SETS } from "../../../resources/kinds.ts";
import { BLOCKED_RETRY_MS } from "../../core/task.ts";
import { setRestartingLabel } from "../../pods/batch-restarter.ts";
import { setsOf } from "../../pods/core/node-sets.ts";
import { findRestartBlocker, fitBatch, restartPod } from "../../pods/pod-restarter.ts";
import type { RestartCall } from "../../pods/restart-call.ts";
import type { StepResult } from "../../step-runner.ts";
import { connectManagers, type PlannedCluster } from "../context.ts";
import { planCluster } from "../core/plan-cluster.ts";
import { closeNodeBudget } from "./budgets.ts";

/** Asks the managers and Kubernetes whether the next pod may restart. If it may not, plans again without that restart. */
export async function checkRestart(context: PlannedCluster): Promise<StepResult> {
  const candidate = context.plan.update?.turn;
  const restartBlocker = candidate && (await findRestartBlocker(candidate, restartCallOf(context)));
  if (restartBlocker) context.plan = planCluster({ ...context, restartBlocker });
}

/** Reduces the next batch of restarts to what the quotas admit, before its nodes hand over their slots. */
export async function limitBatch(context: PlannedCluster): Promise<StepResult> {
  const { update } = context.plan;
  if (!update?.turn?.batch) return;
  const turn = await fitBatch(update.turn, restartCallOf(context));
  context.plan = { ...context.plan, update: { ...update, turn, ...(update.next && { next: turn }) } };
}

/**
 * Removes `RESTARTING_LABEL` from pods that still have it because a batch restart was interrupted.
 * The disruption budget would otherwise keep counting those pods as down.
 */
export async function unlabelPods(context: PlannedCluster): Promise<StepResult> {
  const { pods } = context.observation;
  const left = pods.filter(({ metadata }) => metadata.labels?.[RESTARTING_LABEL] && !metadata.deletionTimestamp);
  await Promise.all(left.map((pod) => setRestartingLabel(pod, null, context)));
}

/** Evicts the next pods of a rolling update. If there are none, evicts an etcd pod that cannot start until it is recreated. */
export async function restartPods(context: PlannedCluster): Promise<StepResult> {
  const { update, recreate } = context.plan;
  if (update?.next) return restartPod(update.next, restartCallOf(context));
  if (!recreate) return;
  // If Kubernetes refused the new pod, it could not create the other members' pods either.
  const [set] = setsOf(context.observation, recreate.role);
  const call = restartCallOf(context);
  return (await findRestartBlocker({ ...recreate, ...(set && { set }) }, call)) ?? restartPod(recreate, call);
}

/** Annotates each StatefulSet that lacks a pod without a known cause. Any change makes Kubernetes retry it at once. */
export async function retryStatefulSets({
  runtime,
  memory,
  clock,
  outcome,
  signal,
}: PlannedCluster): Promise<StepResult> {
  if (memory.missingPods.hasAny) outcome.requeue(BLOCKED_RETRY_MS);
  for (const { metadata } of memory.missingPods.takeDueRetries()) {
    const { namespace = "", name = "", uid } = metadata;
    const body = { metadata: { uid, annotations: { [RETRIED_AT]: new Date(clock.wallMs()).toISOString() } } };
    await runtime.client.merge(STATEFUL_SETS, { scope: { namespace, name }, body, signal }).catch((error: unknown) => {
      if (statusOf(error) !== 404 && !isOtherUid(error)) throw error;
    });
  }
}

function restartCallOf(context: PlannedCluster): RestartCall {
  return {
    ...context,
    port: connectManagers(context),
    spec: context.observation.spec,
    closeBudget: () => closeNodeBudget(context),
    holdForReplay: (restart) => context.memory.replayWaits.hold(restart, context.clock.monotonicMs()),
    preparedBatchOf: (id) => context.memory.handOverWaits.batchOf(id),
  };
}
