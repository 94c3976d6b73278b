/**
 * The steps that update the metadata of the Secrets that can outlive a cluster (core/retained-metadata.ts).
 * They work even if the spec is invalid. A refused request is retried, and does not appear in the status.
 */

import { generatedPasswordRef } from "../../../api/v1alpha1/table/password-ref.ts";
import { isOtherUid, statusOf } from "../../../kube/api-error.ts";
import { type KubeObject, keyOf } from "../../../kube/core/api-object.ts";
import type { MetadataPatch } from "../../../kube/core/inherited-keys.ts";
import { SECRETS } from "../../../kube/secret-reader.ts";
import { CLUSTER_ID, GENERATED_FOR } from "../../../resources/child-names.ts";
import { BY_CLUSTER, storeOf } from "../../caches.ts";
import { refusalOf } from "../../child-applier.ts";
import { retryDelayMs } from "../../core/task.ts";
import type { StepResult } from "../../step-runner.ts";
import { type ClusterContext, isPlanned } from "../context.ts";
import { planInstanceRemoval, planPasswordMetadata } from "../core/retained-metadata.ts";

export function removeInstanceLabels(context: ClusterContext): Promise<StepResult> {
  return patchSecrets(context, (secret) => planInstanceRemoval(context.live.metadata.name ?? "", secret));
}

/** Updates the owner and the inherited metadata of the generated passwords, also those of orphaned tables. */
export async function updatePasswordSecrets(context: ClusterContext): Promise<StepResult> {
  const { live, runtime, caches, signal } = context;
  const { namespace = "", name: cluster = "" } = live.metadata;
  const store = storeOf(caches, SECRETS);
  // Without the right to list Secrets, the cache has only those that were read by name, and no PikaTable reads an orphan's.
  const orphans = store.forbidden !== undefined && isPlanned(context) ? context.observation.orphanedTables : [];
  for (const table of orphans?.filter(({ spec }) => spec.passwordHashes.length > 0) ?? []) {
    const { name } = generatedPasswordRef({ metadata: table, spec: { clusterRef: { name: cluster } } });
    await runtime.reader
      .read({ namespace, name }, { resource: SECRETS, store, signal })
      .catch((error: unknown) => retryLater(context, error));
  }
  await patchSecrets(context, (secret) => {
    const { annotations = {} } = secret.metadata;
    const isOurs = annotations[GENERATED_FOR] !== undefined && annotations[CLUSTER_ID] === live.status?.clusterID;
    return isOurs ? planPasswordMetadata(live, secret) : undefined;
  });
}

/** Patches each cached Secret of the cluster for which `plan` returns a patch. */
async function patchSecrets(
  context: ClusterContext,
  plan: (secret: KubeObject) => MetadataPatch | undefined,
): Promise<void> {
  const { live, runtime, caches, signal } = context;
  const store = storeOf(caches, SECRETS);
  for (const secret of store.byIndex(BY_CLUSTER, keyOf(live))) {
    const patch = plan(secret);
    if (!patch) continue;
    const { namespace = "", name = "", uid, resourceVersion } = secret.metadata;
    const call = { scope: { namespace, name }, body: { metadata: { ...patch, uid, resourceVersion } }, signal };
    await runtime.client.merge(SECRETS, call).then(
      (written) => void store.put(written),
      (error: unknown) => retryLater(context, error),
    );
  }
}

function retryLater({ outcome }: ClusterContext, error: unknown): void {
  const refusal = refusalOf(error);
  if (!refusal && statusOf(error) !== 404 && statusOf(error) !== 409 && !isOtherUid(error)) throw error;
  outcome.requeue(retryDelayMs(refusal));
}
