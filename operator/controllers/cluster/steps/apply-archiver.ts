/** Applies or deletes the archiver, and declares the cluster's PikaBackups to the managers. Problems appear in the backup's conditions. */

import { ensureArchiver } from "../../backup/archiver-reconciler.ts";
import type { StepResult } from "../../step-runner.ts";
import { connectForWrites, type PlannedCluster } from "../context.ts";

export async function applyArchiver(context: PlannedCluster): Promise<StepResult> {
  const call = { ...context, blueprint: context.plan.blueprint, connect: () => connectForWrites(context) };
  context.archiver = await ensureArchiver(context.observation, call);
}
