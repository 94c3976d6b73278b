/**
 * Gives the pods that need no restart the label of their StatefulSet's newest revision.
 * Kubernetes then considers the rollout complete.
 * The cluster works without this step. So if a request is refused or fails, that causes an event, but never affects `Ready`.
 */

import { messageOf, OperatingError } from "../../../../node/base/errors.ts";
import { isOtherUid, statusOf } from "../../../kube/api-error.ts";
import { CREATED_REVISION, REVISION_LABEL } from "../../../resources/child-names.ts";
import { PODS, STATEFUL_SETS } from "../../../resources/kinds.ts";
import { storeOf } from "../../caches.ts";
import type { Pod, StatefulSet } from "../../core/cluster-observation.ts";
import { createdRevisionOf } from "../../pods/core/node-sets.ts";
import { planRevisions, type RevisionChange } from "../../pods/core/plan-revisions.ts";
import { findRefusal } from "../../pods/pod-refusals.ts";
import type { StepResult } from "../../step-runner.ts";
import { recordEvent } from "../cluster-events.ts";
import type { PlannedCluster } from "../context.ts";

/**
 * The retry delay after the API server has refused the relabelling of pods. It is long because a quick retry would not help:
 * either the server is overloaded, or a person must change an RBAC role, a quota or a policy.
 */
const REFUSED_RETRY_MS = 60_000;

export async function updateRevisions(context: PlannedCluster): Promise<StepResult> {
  const { caches, clock, memory, observation, plan } = context;
  if (!plan.update || !context.areChildrenApplied || clock.monotonicMs() < memory.revisionsDueMs) return;
  // A placement is meant for one pod, so its revision must not become that of the others.
  if (plan.replacement?.placements.length) return;
  // Skip this step if a StatefulSet has changed since it was observed, because its observed revision may no longer be the newest.
  // For example, `applyChildren` may just have reverted a manual edit.
  const isUnchanged = (set: StatefulSet): boolean =>
    storeOf(caches, STATEFUL_SETS).latest(set)?.metadata.generation === set.metadata.generation;
  if (!observation.sets.every(isUnchanged)) return;
  for (const change of planRevisions(observation, plan.update.outdatedCount)) {
    const refusal = await relabelPods(context, change).catch((error: unknown) => {
      if (context.signal.aborted || !(error instanceof OperatingError)) throw error;
      return messageOf(error);
    });
    if (refusal === undefined) continue;
    memory.revisionsDueMs = clock.monotonicMs() + REFUSED_RETRY_MS;
    const message = `the pods of StatefulSet ${change.set.metadata.name} stay at an earlier revision: ${refusal}`;
    recordEvent(context, { type: "Warning", reason: "RevisionNotUpdated", action: "Reconcile", message });
  }
}

/**
 * Labels the pods with the newest revision. Returns the error message if Kubernetes would refuse a pod of that revision.
 * @throws OperatingError if a request fails.
 */
async function relabelPods(
  { runtime, caches, signal }: PlannedCluster,
  { set, revision, pods }: RevisionChange,
): Promise<string | undefined> {
  const { client } = runtime;
  const [leaving] = pods;
  // Once all pods have the newest revision's label, the StatefulSet recreates any deleted pod from the newest template.
  // So before changing the labels, check that Kubernetes would admit a pod from that template.
  const refusal = await findRefusal({ set, name: leaving.metadata.name ?? "", leaving }, { client, signal });
  if (refusal !== undefined) return refusal.message;
  for (const pod of pods) {
    const { namespace = "", name = "", uid } = pod.metadata;
    const annotations = { [CREATED_REVISION]: createdRevisionOf(pod) };
    const body = { metadata: { uid, labels: { [REVISION_LABEL]: revision }, annotations } };
    try {
      caches.pods.put(await client.merge<Pod>(PODS, { scope: { namespace, name }, body, signal }));
    } catch (error) {
      if (statusOf(error) === 404 || isOtherUid(error)) break;
      throw error;
    }
  }
  return undefined;
}
