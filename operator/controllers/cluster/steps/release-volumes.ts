/**
 * Removes the PikaCluster's ownership of its claims, unless `deletionPolicy` is Delete. This works even if the rest of the
 * spec is invalid. A refused patch is retried, and does not appear in the status.
 */

import { keyOf } from "../../../kube/core/api-object.ts";
import { BY_CLUSTER } from "../../caches.ts";
import { retryDelayMs } from "../../core/task.ts";
import type { StepResult } from "../../step-runner.ts";
import { changeClaims } from "../../volumes/claim-changer.ts";
import { planRelease } from "../../volumes/core/plan-claims.ts";
import type { ClusterContext } from "../context.ts";

export async function releaseVolumes(context: ClusterContext): Promise<StepResult> {
  const { live, caches, outcome } = context;
  const refusal = await changeClaims(planRelease(live, caches.claims.byIndex(BY_CLUSTER, keyOf(live))), context);
  outcome.requeue(retryDelayMs(refusal));
}
