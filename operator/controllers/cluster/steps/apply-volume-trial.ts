/** Creates the Job that tests etcd's new StorageClass by mounting a volume. Deletes the Job once it is outdated or not needed. */

import { INPUT_HASH } from "../../../resources/child-names.ts";
import { inheritedOf } from "../../../resources/inherited-metadata.ts";
import { JOBS } from "../../../resources/kinds.ts";
import { applyInOrder, ownerOf } from "../../child-applier.ts";
import type { StepResult } from "../../step-runner.ts";
import { removeObserved } from "../../volumes/claim-remover.ts";
import type { PlannedCluster } from "../context.ts";
import { isSpecCurrent } from "../presence.ts";

export async function applyVolumeTrial(context: PlannedCluster): Promise<StepResult> {
  const { runtime, live, observation, plan } = context;
  const [job, object] = [observation.volumeTrial?.job, plan.replacement?.trialJob];
  if (job) {
    const isWanted = job.metadata.annotations?.[INPUT_HASH] === object?.metadata.annotations?.[INPUT_HASH];
    if (!isWanted && job.metadata.deletionTimestamp === undefined) await removeObserved(JOBS, job, context);
  } else if (object) {
    const owner = { owner: ownerOf(live), ownerExists: () => isSpecCurrent(context) };
    const call = { ...context, ...owner, writer: runtime.children, inherited: inheritedOf(observation.spec) };
    return (await applyInOrder([{ resource: JOBS, object }], call)).blocker;
  }
}
