/** Asks the managers and Kubernetes whether the next pod may restart. If it may not, plans again without that restart. */

import { findRestartBlocker } from "../../pods/pod-restarter.ts";
import type { StepResult } from "../../step-runner.ts";
import type { PlannedCluster } from "../context.ts";
import { planCluster } from "../core/plan-cluster.ts";
import { restartCallOf } from "./restart-pods.ts";

export async function checkRestart(context: PlannedCluster): Promise<StepResult> {
  const candidate = context.plan.update?.turn;
  const restartBlocker = candidate && (await findRestartBlocker(candidate, restartCallOf(context)));
  if (restartBlocker) context.plan = planCluster({ ...context, restartBlocker });
}
