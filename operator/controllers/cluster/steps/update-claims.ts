/** Expands the claims and sets their attributes and owners, as planned. */

import type { StepResult } from "../../step-runner.ts";
import { changeClaims } from "../../volumes/claim-changer.ts";
import type { PlannedCluster } from "../context.ts";

export function updateClaims(context: PlannedCluster): Promise<StepResult> {
  return changeClaims(context.plan.claims, { ...context, refused: context.claims.refused });
}
