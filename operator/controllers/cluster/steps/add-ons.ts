/** The steps for a cluster's optional parts. Their problems appear in their own conditions, and never affect `Ready`. */

import { ensureArchiver } from "../../backup/archiver-reconciler.ts";
import type { StepResult } from "../../step-runner.ts";
import { connectForWrites, type PlannedCluster } from "../context.ts";

/** Applies or deletes the archiver, and declares the cluster's PikaBackups to the managers. */
export async function applyArchiver(context: PlannedCluster): Promise<StepResult> {
  const call = { ...context, blueprint: context.plan.blueprint, connect: () => connectForWrites(context) };
  context.archiver = await ensureArchiver(context.observation, call);
}

/** Applies or deletes the objects of `spec.monitoring`. */
export async function applyMonitoring(context: PlannedCluster): Promise<StepResult> {
  context.monitoring = await context.memory.monitoring.ensure(context.observation, context.signal);
}
