/**
 * Removes a PikaTable's finalizer when the operator has no data to delete. That is so in two cases:
 * - The PikaCluster is deleted. The PikaTable can then be deleted even if no operator runs.
 * - The PikaTable is being deleted, and its `deletionPolicy` is not `Delete`.
 *
 * If the PikaTable is being deleted and has no finalizer left, this step stops the reconcile.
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
