/** Observes a PikaCluster and plans its changes. The only object that this step writes is cert-manager's Certificate. */

import { randomHex, sha256 } from "../../../../node/base/auth/mac.ts";
import { PASSWORD_SIZE_BYTES } from "../../../resources/configuration.ts";
import { limitsOf } from "../../caches.ts";
import type { ClusterObservation } from "../../core/cluster-observation.ts";
import { findForbidden, forbiddenOrThrow } from "../../forbidden.ts";
import { withSavedSets } from "../../replacement/core/claim-templates.ts";
import type { StepResult } from "../../step-runner.ts";
import { ensureIssuance } from "../../tls/issuance-reconciler.ts";
import type { ClusterContext, PlannedCluster } from "../context.ts";
import { listCertifiedHosts } from "../core/external-addresses.ts";
import { planCluster } from "../core/plan-cluster.ts";
import { type SettledSpec, settleSpec, settleWithout } from "../core/settle-spec.ts";
import { findObservedFault, SECRET_FIELDS } from "../core/validate-cluster.ts";

const SECRET_SIZE_BYTES = 32;

/**
 * Reads the cluster's current state, plans its changes, and adds both to the context for the later steps.
 * Returns a blocker if the spec cannot be parsed, or if RBAC forbids listing pods, claims or StatefulSets.
 */
export async function observeAndPlan(context: ClusterContext): Promise<StepResult> {
  const { runtime, settings, memory, signal } = context;
  const settled = settleSpec(context.live, settings);
  if (!("spec" in settled)) return settled;
  context.deadlineMs = settled.spec.progressDeadlineSeconds * 1000;
  const forbidden = findForbidden(context.caches);
  if (forbidden) return forbidden;

  const seen = await observe(context, settled);
  const refusals = await memory.missingPods.explain(seen, { client: runtime.client, signal });
  const limits = limitsOf(context.caches, seen.live.metadata.namespace ?? "");
  const observation = withSavedSets({ ...seen, refusals, shortSets: memory.missingPods.shortSets, limits });
  const fresh = {
    clusterId: randomHex(16),
    clusterSecret: btoa(randomHex(SECRET_SIZE_BYTES)),
    adminSecret: btoa(randomHex(PASSWORD_SIZE_BYTES)),
  };
  const input = { ...context, observation, fresh, hashPassword: sha256 };
  const claims = { refused: new Set<string>(), unchangedMs: memory.claims.watch(seen.claims) };
  Object.assign(context, { ...input, cluster: seen.live, claims, plan: planCluster(input) } satisfies PlannedCluster);
}

/**
 * Observes the cluster. If an edit of the spec names an unusable Secret or a version to which the cluster cannot roll, calls
 * itself again with that edit reverted.
 * @param issuing set only in that recursive call: the earlier observation, whose cert-manager Certificate is left as it is.
 * Reverting the Certificate too would keep cert-manager from ever creating the missing Secret.
 */
async function observe(
  context: ClusterContext,
  settled: SettledSpec,
  issuing?: ClusterObservation,
): Promise<ClusterObservation> {
  const { observer, runtime, settings, signal } = context;
  let seen: ClusterObservation;
  try {
    seen = await observer.observe(settled.live, settled.spec, signal);
  } catch (error) {
    const next = settleWithout(settled, { blocker: forbiddenOrThrow(error), suspects: SECRET_FIELDS }, settings);
    if (!next) throw error;
    return observe(context, next, issuing);
  }
  // Apply the cert-manager Certificate here, and not as part of the plan.
  // The plan creates nothing until cert-manager has written the Certificate's Secret, so it would wait forever.
  const names = { clusterDomain: settings.clusterDomain, externalHosts: listCertifiedHosts(seen) };
  const issuance = issuing ? issuing.issuance : await ensureIssuance(seen, { runtime, ...names, signal });
  const observation = { ...seen, refused: settled.refused, issuance };
  const fault = findObservedFault(observation);
  const next = fault && settleWithout(settled, fault, settings);
  return next ? observe(context, next, observation) : observation;
}
