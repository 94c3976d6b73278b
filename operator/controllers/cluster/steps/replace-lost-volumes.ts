/** Gives a new volume to each pod whose volume was lost with its machine. */

import type { StepResult } from "../../step-runner.ts";
import { connectManagers, type PlannedCluster } from "../context.ts";

export function replaceLostVolumes(context: PlannedCluster): Promise<StepResult> {
  return context.memory.lostVolumes.replace({ ...context, connect: () => connectManagers(context) });
}
