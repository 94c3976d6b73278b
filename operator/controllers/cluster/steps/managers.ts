/** The steps that send the cluster's desired state to the managers. */

import { codeOf, messageOf } from "../../../../node/base/errors.ts";
import { isLevelTooLow } from "../../core/old-version.ts";
import { BLOCKED_RETRY_MS, retry } from "../../core/task.ts";
import { stepNodes } from "../../pods/node-stepper.ts";
import type { StepResult } from "../../step-runner.ts";
import { connectForWrites, type PlannedCluster } from "../context.ts";

/** Sends the cluster's spec, unless the managers already have it. They refuse an older generation. */
export async function sendDesiredState(context: PlannedCluster): Promise<StepResult> {
  const { desired } = context.plan;
  const port = desired && connectForWrites(context);
  if (!port) return;
  try {
    await port.putCluster(desired);
  } catch (error) {
    // Managers of the previous release refuse `replaceAfterSeconds` at low feature levels.
    // Send the rest, because it may have a new password, or lift the hold on the level.
    const { failover } = desired.spec;
    if (codeOf(error) !== "NotSupported" || !failover || !isLevelTooLow(context.live)) throw error;
    await port.putCluster({
      ...desired,
      spec: { ...desired.spec, failover: { ...failover, replaceAfterSeconds: undefined } },
    });
    return retry("NotSupported", messageOf(error), BLOCKED_RETRY_MS);
  }
}

/** Drains and retires the nodes that a scale-in removes, and cancels drains that are no longer needed. */
export async function drainNodes(context: PlannedCluster): Promise<StepResult> {
  const { manager } = context.observation;
  const steps = context.plan.spread?.steps ?? [];
  const port = steps.length > 0 && connectForWrites(context);
  if (port && manager.kind === "Leads") return stepNodes(steps, { ...context, port, epoch: manager.status.epoch });
}
