/** The reconcile step that performs the next planned actions of a volume replacement (`storage.replaceWith`). */

import { isTransient } from "../../manager-poller.ts";
import { carryOut } from "../../replacement/replacement-actions.ts";
import type { StepResult } from "../../step-runner.ts";
import { connectForWrites, type PlannedCluster } from "../context.ts";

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
      // `Updating` is a short, normal wait, such as for the disruption budget. `Ready` keeps showing the replacement's progress.
      if (blocker && blocker.reason !== "Updating") return blocker;
    } catch (error) {
      if (!isTransient(error)) throw error;
    }
  }
}
