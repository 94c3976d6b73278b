/** The step that gives the children of a PikaCluster the cluster id that it has adopted (core/adoption.ts). */

import { CLUSTER_ID } from "../../../resources/child-names.ts";
import { STATEFUL_SETS } from "../../../resources/kinds.ts";
import type { StepResult } from "../../step-runner.ts";
import { changeClaims } from "../../volumes/claim-changer.ts";
import { removeObserved } from "../../volumes/claim-remover.ts";
import type { PlannedCluster } from "../context.ts";

/** Annotates the claims, and deletes the StatefulSets. A later reconcile creates those again, on the same claims. */
export async function applyAdoption(context: PlannedCluster): Promise<StepResult> {
  const { adoption } = context.plan;
  if (!adoption) return;
  for (const set of adoption.sets) {
    if (set.metadata.deletionTimestamp === undefined) await removeObserved(STATEFUL_SETS, set, context);
  }
  const body = { metadata: { annotations: { [CLUSTER_ID]: adoption.clusterId } } };
  return changeClaims(
    adoption.claims.map((claim) => ({ claim, body })),
    context,
  );
}
