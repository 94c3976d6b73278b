/**
 * Removes `RESTARTING_LABEL` from pods that still have it because a batch restart was interrupted.
 * The disruption budget would otherwise keep counting those pods as down.
 */

import { RESTARTING_LABEL } from "../../../resources/child-names.ts";
import { setRestartingLabel } from "../../pods/batch-restarter.ts";
import type { StepResult } from "../../step-runner.ts";
import type { PlannedCluster } from "../context.ts";

export async function unlabelPods(context: PlannedCluster): Promise<StepResult> {
  const { pods } = context.observation;
  const left = pods.filter(({ metadata }) => metadata.labels?.[RESTARTING_LABEL] && !metadata.deletionTimestamp);
  await Promise.all(left.map((pod) => setRestartingLabel(pod, null, context)));
}
