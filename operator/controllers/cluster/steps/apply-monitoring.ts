/** Applies or deletes the objects of `spec.monitoring`. Problems appear in the condition `MonitoringApplied`. */

import type { StepResult } from "../../step-runner.ts";
import type { PlannedCluster } from "../context.ts";

export async function applyMonitoring(context: PlannedCluster): Promise<StepResult> {
  context.monitoring = await context.memory.monitoring.ensure(context.observation, context.signal);
}
