/** The reconcile step that performs the next planned actions of a volume replacement (`storage.replaceWith`). */

import { isTransient } from "../../manager-poller.ts";
import { carryOut } from "../../replacement/replacement-actions.ts";
import type { StepResult } from "../../step-runner.ts";
import { connectForWrites, type PlannedCluster } from "../context.ts";

/**
 * Blocker reasons that mean a short, normal wait: for the disruption budget (`Updating`), or for the retry of a drain request
 * (`ScalingIn`). They are not reported, so that `Ready` keeps showing the progress of the volume replacement.
 */
const BRIEF_WAITS: readonly string[] = ["Updating", "ScalingIn"];

export async function replaceVolumes(context: PlannedCluster): Promise<StepResult> {
  const { manager, spec } = context.observation;
  for (const action of context.plan.replacement?.actions ?? []) {
    const port = connectForWrites(context);
    if (!port || manager.kind !== "Leads") return;
    // Delete a StatefulSet only if all of the cluster's objects were just applied successfully.
    // If Kubernetes has refused one of them, it might also refuse to recreate the StatefulSet.
    if (action.kind === "orphanSet" && !context.areChildrenApplied) continue;
    try {
      const blocker = await carryOut(action, { ...context, port, spec, epoch: manager.status.epoch });
      if (blocker && !BRIEF_WAITS.includes(blocker.reason)) return blocker;
    } catch (error) {
      if (!isTransient(error)) throw error;
    }
  }
}
