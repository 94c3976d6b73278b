/**
 * Removes the finalizer if the table's PikaCluster is deleted, or if the table is being deleted without its data.
 * The deletion then completes even if no operator runs. Stops the reconcile of a deleted table that has no finalizer.
 */

import { findForbiddenClusters } from "../../forbidden.ts";
import { type StepResult, stop } from "../../step-runner.ts";
import { clusterKeyOf, isBeingDeleted, type TableContext } from "../context.ts";
import { hasFinalizer, setFinalizer } from "../finalizer.ts";

export async function releaseFinalizer(context: TableContext): Promise<StepResult> {
  const { live, caches } = context;
  const { deletionPolicy } = (live.spec ?? {}) as { readonly deletionPolicy?: unknown };
  const isRetained = isBeingDeleted(context) && deletionPolicy !== "Delete";
  const cluster = caches.clusters.byKey(clusterKeyOf(live));
  // If the operator may not list PikaClusters, do not treat a missing cluster as gone.
  // It may still exist, and removing the finalizer would leave the table's data in it forever.
  const isClusterGone = cluster ? cluster.metadata.deletionTimestamp !== undefined : !findForbiddenClusters(caches);
  if (isRetained || isClusterGone) context.live = await setFinalizer(context, false);
  if (isBeingDeleted(context) && !hasFinalizer(context.live)) return stop();
}
