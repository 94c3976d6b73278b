/** Deletes the claims of retired nodes, if `onScaleIn` is Delete. */

import type { StepResult } from "../../step-runner.ts";
import { removeClaims } from "../../volumes/claim-remover.ts";
import type { PlannedCluster } from "../context.ts";

export async function deleteRetiredClaims(context: PlannedCluster): Promise<StepResult> {
  if (context.plan.removals.length > 0) await removeClaims(context.plan.removals, context);
}
