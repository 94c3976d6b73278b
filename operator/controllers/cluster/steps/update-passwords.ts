/** Updates the owner and the inherited metadata of the Secrets with generated passwords, also those of orphaned tables. */

import { generatedPasswordRef } from "../../../api/v1alpha1/table/password-ref.ts";
import { isOtherUid, statusOf } from "../../../kube/api-error.ts";
import { keyOf } from "../../../kube/core/api-object.ts";
import { SECRETS } from "../../../kube/secret-reader.ts";
import { CLUSTER_ID, GENERATED_FOR } from "../../../resources/child-names.ts";
import { BY_CLUSTER, storeOf } from "../../caches.ts";
import { refusalOf } from "../../child-applier.ts";
import { retryDelayMs } from "../../core/task.ts";
import type { StepResult } from "../../step-runner.ts";
import { type ClusterContext, isPlanned } from "../context.ts";
import { planPasswordMetadata } from "../core/password-metadata.ts";

/** This works even if the spec is invalid. A refused request is retried, and does not appear in the status. */
export async function updatePasswordSecrets(context: ClusterContext): Promise<StepResult> {
  const { live, runtime, caches, outcome, signal } = context;
  const { namespace = "", name: cluster = "" } = live.metadata;
  const store = storeOf(caches, SECRETS);
  const retryLater = (error: unknown): void => {
    const refusal = refusalOf(error);
    if (!refusal && statusOf(error) !== 404 && statusOf(error) !== 409 && !isOtherUid(error)) throw error;
    outcome.requeue(retryDelayMs(refusal));
  };
  // Without the right to list Secrets, the cache has only those that were read by name, and no PikaTable reads an orphan's.
  const orphans = store.forbidden !== undefined && isPlanned(context) ? context.observation.orphanedTables : [];
  for (const table of orphans?.filter(({ spec }) => spec.passwordHashes.length > 0) ?? []) {
    const { name } = generatedPasswordRef({ metadata: table, spec: { clusterRef: { name: cluster } } });
    await runtime.reader.read({ namespace, name }, { resource: SECRETS, store, signal }).catch(retryLater);
  }
  for (const secret of store.byIndex(BY_CLUSTER, keyOf(live))) {
    const { name = "", uid, resourceVersion, annotations = {} } = secret.metadata;
    const isOurs = annotations[GENERATED_FOR] !== undefined && annotations[CLUSTER_ID] === live.status?.clusterID;
    const patch = isOurs && planPasswordMetadata(live, secret);
    if (!patch) continue;
    const call = { scope: { namespace, name }, body: { metadata: { ...patch, uid, resourceVersion } }, signal };
    await runtime.client.merge(SECRETS, call).then((written) => void store.put(written), retryLater);
  }
}
