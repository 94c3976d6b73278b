/** Patches the labels and annotations of `spec.inheritedMetadata` onto a cluster's pods and claims. */

import { messageOf } from "../../../../node/base/errors.ts";
import { isOtherUid, statusOf } from "../../../kube/api-error.ts";
import { keyOf } from "../../../kube/core/api-object.ts";
import { PODS } from "../../../resources/kinds.ts";
import { type Blocker, retry } from "../../core/task.ts";
import type { StepResult } from "../../step-runner.ts";
import type { PlannedCluster } from "../context.ts";
import { planInheritance } from "../core/plan-inheritance.ts";

/**
 * The retry delay after the API server has refused a patch.
 * It is long because a person must first fix RBAC or an admission policy.
 */
const REFUSED_RETRY_MS = 10_000;

/**
 * Patches the pods and claims, and returns a blocker for the first patch that is refused.
 * An object that was changed or deleted meanwhile is skipped, since its watch event starts another reconcile.
 * @throws if the API server does not answer.
 */
export async function inheritMetadata(context: PlannedCluster): Promise<StepResult> {
  const { runtime, caches, observation, plan, signal } = context;
  const changes = plan.blueprint ? planInheritance(observation, plan.blueprint.clusterId) : [];
  let blocker: Blocker | undefined;
  for (const { resource, object, patch } of changes) {
    const { namespace = "", name = "", uid, resourceVersion } = object.metadata;
    const body = { metadata: { ...patch, uid, resourceVersion } };
    try {
      const written = await runtime.client.merge(resource, { scope: { namespace, name }, body, signal });
      (resource === PODS ? caches.pods : caches.claims).put(written);
    } catch (error) {
      const status = statusOf(error);
      if (status === 404 || status === 409 || isOtherUid(error)) continue;
      if (status !== 400 && status !== 403 && status !== 422) throw error;
      const message = `spec.inheritedMetadata: cannot patch ${resource.kind} ${keyOf(object)}: ${messageOf(error)}`;
      blocker ??= retry("Forbidden", message, REFUSED_RETRY_MS);
    }
  }
  return blocker;
}
