/** The steps that change or delete a cluster's claims, apart from `storage.replaceWith` (replace-volumes.ts). */

import { keyOf } from "../../../kube/core/api-object.ts";
import { BY_CLUSTER } from "../../caches.ts";
import { retryDelayMs } from "../../core/task.ts";
import type { StepResult } from "../../step-runner.ts";
import { changeClaims } from "../../volumes/claim-changer.ts";
import { removeClaims, removeUnbound } from "../../volumes/claim-remover.ts";
import { planRelease } from "../../volumes/core/plan-claims.ts";
import { type ClusterContext, connectManagers, type PlannedCluster } from "../context.ts";

/**
 * Removes the PikaCluster's ownership of its claims, unless `deletionPolicy` is Delete. This works even if the rest of the
 * spec is invalid. A refused patch is retried, and does not appear in the status.
 */
export async function releaseVolumes(context: ClusterContext): Promise<StepResult> {
  const { live, caches, outcome } = context;
  const refusal = await changeClaims(planRelease(live, caches.claims.byIndex(BY_CLUSTER, keyOf(live))), context);
  outcome.requeue(retryDelayMs(refusal));
}

/** Expands the claims and sets their attributes, owners and records, as planned. */
export function updateClaims(context: PlannedCluster): Promise<StepResult> {
  const { claims, records = [] } = context.plan;
  return changeClaims([...claims, ...records], { ...context, refused: context.claims.refused });
}

/** Deletes the claims of retired nodes, if `onScaleIn` is Delete. */
export async function deleteRetiredClaims(context: PlannedCluster): Promise<StepResult> {
  if (context.plan.removals.length > 0) await removeClaims(context.plan.removals, context);
}

/** Deletes the claims that were never bound and no longer match the spec, and their StatefulSets. */
export async function deleteUnboundClaims(context: PlannedCluster): Promise<StepResult> {
  if (context.plan.unbound) await removeUnbound(context.plan.unbound, context);
}

/** Gives a new volume to each pod whose volume was lost with its machine. */
export function replaceLostVolumes(context: PlannedCluster): Promise<StepResult> {
  const placements = context.plan.replacement?.placements ?? [];
  return context.memory.lostVolumes.replace({ ...context, placements, connect: () => connectManagers(context) });
}
