/** Deletes the claims that were never bound and no longer match the spec, and their StatefulSets. */

import type { StepResult } from "../../step-runner.ts";
import { removeUnbound } from "../../volumes/claim-remover.ts";
import type { PlannedCluster } from "../context.ts";

export async function deleteUnboundClaims(context: PlannedCluster): Promise<StepResult> {
  if (context.plan.unbound) await removeUnbound(context.plan.unbound, context);
}
