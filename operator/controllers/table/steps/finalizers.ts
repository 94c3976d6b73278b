/** The steps that add and remove a PikaTable's finalizer. */

import type { StepResult } from "../../step-runner.ts";
import { isBeingDeleted, isClusterGone, type PlannedTable, type TableContext } from "../context.ts";
import { hasFinalizer, setFinalizer } from "../finalizer.ts";

/**
 * Removes the finalizer when the operator has no data to delete. That is so in two cases:
 * - The PikaCluster is deleted. The PikaTable can then be deleted even if no operator runs.
 * - The PikaTable is being deleted, and its `deletionPolicy` is not `Delete`.
 */
export async function releaseFinalizer(context: TableContext): Promise<StepResult> {
  const { live } = context;
  const { deletionPolicy } = (live.spec ?? {}) as { readonly deletionPolicy?: unknown };
  const isRetained = isBeingDeleted(context) && deletionPolicy !== "Delete";
  if (isRetained || isClusterGone(context)) context.live = await setFinalizer(context, false);
}

/** Whether the PikaTable is being deleted, and no longer waits for the operator. */
export const isReleased = (context: TableContext): boolean => isBeingDeleted(context) && !hasFinalizer(context.live);

/** Adds the finalizer if `deletionPolicy` is Delete and the table may have data, and removes it otherwise. */
export async function updateFinalizer(context: PlannedTable): Promise<StepResult> {
  const { live, spec, cluster, manager } = context.observation;
  if (!cluster || cluster.metadata.deletionTimestamp !== undefined) return;
  // While no manager answers, assume that the table has data if the PikaTable already has the finalizer,
  // or its status shows slots.
  const hadData = hasFinalizer(live) || (cluster.status?.epoch !== undefined && live.status?.slots !== undefined);
  const { known, desired } = context.plan;
  const mayHaveData = known !== undefined || desired !== undefined || (manager.kind === "Unavailable" && hadData);
  await setFinalizer(context, spec.deletionPolicy === "Delete" && mayHaveData);
}
