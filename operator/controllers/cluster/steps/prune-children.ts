/** The steps that delete children which are no longer needed. */

import { clientTlsOf } from "../../../api/v1alpha1/cluster/client-tls.ts";
import { statusOf } from "../../../kube/api-error.ts";
import { controllerUidOf, keyOf } from "../../../kube/core/api-object.ts";
import { SECRETS } from "../../../kube/secret-reader.ts";
import { NODE_LABEL, secretNames } from "../../../resources/child-names.ts";
import { DISRUPTION_BUDGETS, NETWORK_POLICIES, SERVICES } from "../../../resources/kinds.ts";
import { BY_CLUSTER, storeOf } from "../../caches.ts";
import { ownerOf, refusalOf } from "../../child-applier.ts";
import type { Blocker } from "../../core/task.ts";
import type { StepResult } from "../../step-runner.ts";
import { findUnusedCopy } from "../../tls/core/client-tls.ts";
import type { PlannedCluster } from "../context.ts";

/** Deletes the children that are no longer planned. A leftover NetworkPolicy, for example, would still block clients. */
export async function pruneChildren({ runtime, caches, live, plan, signal }: PlannedCluster): Promise<StepResult> {
  let blocker: Blocker | undefined;
  for (const resource of [NETWORK_POLICIES, DISRUPTION_BUDGETS, SERVICES]) {
    const store = storeOf(caches, resource);
    const kept = new Set(plan.children.filter((one) => one.resource === resource).map(({ object }) => keyOf(object)));
    for (const child of store.byIndex(BY_CLUSTER, keyOf(live))) {
      const isOurs = controllerUidOf(child) === live.metadata.uid && child.metadata.deletionTimestamp === undefined;
      // Among Services, only the per-node Services are pruned.
      const isPrunable = resource !== SERVICES || child.metadata.labels?.[NODE_LABEL] !== undefined;
      if (!isOurs || !isPrunable || kept.has(keyOf(child))) continue;
      await runtime.children.remove(child, { owner: ownerOf(live), resource, store, signal }).catch((error) => {
        const refusal = refusalOf(error);
        // Ignore a 409. It means that the child has just changed, and that change triggers another reconcile.
        if (!refusal && statusOf(error) !== 409) throw error;
        blocker ??= refusal;
      });
    }
  }
  return blocker;
}

/**
 * Deletes the operator's copy of the certificate that nodes present to clients, once no spec, pod template or pod uses it.
 * Also deletes a generated certificate that is no longer used. Its CA stays, so that applications trust a later one.
 */
export async function pruneClientCertificate(context: PlannedCluster): Promise<StepResult> {
  const { runtime, caches, live, observation, signal } = context;
  if (!context.areChildrenApplied) return;
  const store = storeOf(caches, SECRETS);
  const { namespace, name = "", uid } = live.metadata;
  const generatedName = secretNames.certificate(name, "generated");
  // A user names it in `secretRef` before a downgrade to an operator that generates no certificate.
  const isUsed =
    clientTlsOf(observation).source === "generated" || observation.spec.tls.secretRef?.name === generatedName;
  const generated = isUsed ? undefined : store.get(namespace, generatedName);
  for (const secret of [generated, findUnusedCopy(observation)]) {
    if (!secret || controllerUidOf(secret) !== uid) continue;
    await runtime.children.remove(secret, { owner: ownerOf(live), resource: SECRETS, store, signal });
  }
}
