/**
 * Sends a PikaTable's spec to the managers, unless they already have it. Before that, it marks the generation as in progress in
 * the status. After a crash, the next operator can thus see that the change has begun.
 */

import type { StepResult } from "../../step-runner.ts";
import type { PlannedTable } from "../context.ts";
import { sendPlan } from "../manager-calls.ts";
import { publishPlan } from "./write-status.ts";

export async function sendSpec(context: PlannedTable): Promise<StepResult> {
  const { live, plan, runtime, outcome } = context;
  if (!plan.desired) return;
  const ready = live.status?.conditions?.find(({ type }) => type === "Ready");
  const isMarked = ready && ready.status !== "True" && ready.observedGeneration === live.metadata.generation;
  const retryMs = isMarked ? undefined : await publishPlan(context, plan);
  outcome.requeue(retryMs);
  if (retryMs !== undefined || !runtime.isLeading) return;
  context.isSent = true;
  return sendPlan(context);
}
