/** Adds the finalizer if `deletionPolicy` is Delete and the table may have data, and removes it otherwise. */

import type { StepResult } from "../../step-runner.ts";
import type { PlannedTable } from "../context.ts";
import { hasFinalizer, setFinalizer } from "../finalizer.ts";

export async function updateFinalizer(context: PlannedTable): Promise<StepResult> {
  const { live, spec, cluster, manager } = context.observation;
  if (!cluster || cluster.metadata.deletionTimestamp !== undefined) return;
  // While no manager answers, assume that the table has data if the PikaTable already has the finalizer, or its status shows
  // slots.
  const hadData = hasFinalizer(live) || (cluster.status?.epoch !== undefined && live.status?.slots !== undefined);
  const { known, desired } = context.plan;
  const mayHaveData = known !== undefined || desired !== undefined || (manager.kind === "Unavailable" && hadData);
  await setFinalizer(context, spec.deletionPolicy === "Delete" && mayHaveData);
}
