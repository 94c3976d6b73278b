/**
 * Applies the Secret with a cluster's read-only token.
 * The write can be forbidden if the operator's RBAC role is limited to named Secrets.
 * That causes one event and does not affect `Ready`, because the cluster does not need this Secret.
 */

import { OperatingError } from "../../../../node/base/errors.ts";
import { keyOf } from "../../../kube/core/api-object.ts";
import { SECRETS } from "../../../kube/secret-reader.ts";
import { secretNames } from "../../../resources/child-names.ts";
import type { PlannedChild } from "../../../resources/cluster-blueprint.ts";
import { readOnlyTokenSecret } from "../../../resources/configuration.ts";
import { inheritedOf } from "../../../resources/inherited-metadata.ts";
import { storeOf } from "../../caches.ts";
import { ownerOf, refusalOf } from "../../child-applier.ts";
import type { ClusterObservation } from "../../core/cluster-observation.ts";
import type { StepResult } from "../../step-runner.ts";
import { recordEvent } from "../cluster-events.ts";
import type { PlannedCluster } from "../context.ts";
import { readUncached } from "../presence.ts";

const REFUSED_RETRY_MS = 60_000;

/** Applies the token's Secret. If the request fails, a later reconcile retries it. */
export async function applyReadOnlyToken(context: PlannedCluster): Promise<StepResult> {
  const { runtime, caches, clock, memory, live, observation, signal } = context;
  const secret = planSecret(observation);
  const store = storeOf(caches, SECRETS);
  const last = memory.tokenFault;
  if (!secret || (last && clock.monotonicMs() < last.dueMs)) return;
  const report = (reason: "Forbidden" | "FieldConflict", why: string, retryMs: number): void => {
    const message = `the cluster has no current read-only token: ${why}`;
    memory.tokenFault = { message, dueMs: clock.monotonicMs() + retryMs };
    if (message !== last?.message) recordEvent(context, { type: "Warning", reason, action: "Reconcile", message });
  };
  try {
    // If the Secret is missing, confirm with the API server that the PikaCluster still exists.
    // The caches may see the Secret's deletion before the cluster's.
    if (!store.byKey(keyOf(secret.object)) && !(await readUncached(live, runtime, signal))) return;
    const call = { owner: ownerOf(live), resource: SECRETS, store, inherited: inheritedOf(observation.spec), signal };
    const result = await runtime.children.apply(secret.object, call);
    if (result.kind === "FieldConflict") report("FieldConflict", result.message, 0);
    else memory.tokenFault = undefined;
  } catch (error) {
    if (!(error instanceof OperatingError)) throw error;
    const refusal = refusalOf(error);
    if (refusal) report("Forbidden", refusal.message, REFUSED_RETRY_MS);
  }
}

/** Returns the token's Secret, or undefined until the cluster secret and the operator's certificate are stored. */
function planSecret(observation: ClusterObservation): PlannedChild | undefined {
  const { live, clusterSecret, certificates, certificateSecrets } = observation;
  const { namespace = "", name = "" } = live.metadata;
  const isOurs = certificates.roles.some(({ role, kind }) => role === "operator" && kind === "Known");
  const ca = certificateSecrets.get(secretNames.certificate(name, "operator"))?.data?.["ca.crt"];
  return clusterSecret && isOurs && ca ? readOnlyTokenSecret({ namespace, name }, { clusterSecret, ca }) : undefined;
}
