/** The steps that send the cluster's desired state to the managers. */

import { stepNodes } from "../../pods/node-stepper.ts";
import type { StepResult } from "../../step-runner.ts";
import { connectForWrites, type PlannedCluster } from "../context.ts";

/** Sends the cluster's spec, unless the managers already have it. They refuse an older generation. */
export async function sendDesiredState(context: PlannedCluster): Promise<StepResult> {
  const { desired } = context.plan;
  const port = desired && connectForWrites(context);
  if (port) await port.putCluster(desired);
}

/** Drains and retires the nodes that a scale-in removes, and cancels drains that are no longer needed. */
export async function drainNodes(context: PlannedCluster): Promise<StepResult> {
  const { manager } = context.observation;
  const steps = context.plan.spread?.steps ?? [];
  const port = steps.length > 0 && connectForWrites(context);
  if (port && manager.kind === "Leads") return stepNodes(steps, { ...context, port, epoch: manager.status.epoch });
}
