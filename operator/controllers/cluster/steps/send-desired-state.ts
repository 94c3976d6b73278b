/** Sends the cluster's spec to the managers, unless they already have it. They refuse an older generation. */

import type { StepResult } from "../../step-runner.ts";
import { connectForWrites, type PlannedCluster } from "../context.ts";

export async function sendDesiredState(context: PlannedCluster): Promise<StepResult> {
  if (context.plan.desired) await connectForWrites(context)?.putCluster(context.plan.desired);
}
