/** Reads the Secret with a table's generated password, and writes it before the managers create the table. */

import { randomHex, sha256 } from "../../../node/base/auth/mac.ts";
import { previousKeyOf } from "../../api/v1alpha1/passwords.ts";
import { PASSWORD_OF, passwordOwnerOf } from "../../api/v1alpha1/table/delivery.ts";
import { generatedPasswordRef } from "../../api/v1alpha1/table/password-ref.ts";
import { isOtherUid, statusOf } from "../../kube/api-error.ts";
import { withInherited } from "../../kube/core/inherited-keys.ts";
import { SECRETS, type Secret } from "../../kube/secret-reader.ts";
import { CLUSTER_ID, GENERATED_FOR, retainedLabelsOf } from "../../resources/child-names.ts";
import { PASSWORD_SIZE_BYTES } from "../../resources/configuration.ts";
import { storeOf } from "../caches.ts";
import { refusalOf } from "../child-applier.ts";
import { inheritedByCluster, planPasswordMetadata } from "../cluster/core/retained-metadata.ts";
import { type Blocker, retry } from "../core/task.ts";
import { mayUseGenerated, needsNewPassword, planPassword, wasInUse } from "./core/plan-password.ts";
import { type TableObservation, tableNameOf } from "./core/table-observation.ts";
import type { TableChildDeps } from "./table-children.ts";

const FIELD_MANAGER = "pika-operator-reserve";
const CHANGED = retry("Applying", "the Secret has just changed");

/**
 * Returns `observation` with the table's generated password, or with the reason why the table lacks it.
 * @param canWrite false if the table will not be created in this reconcile.
 * @throws if the API server does not answer.
 */
export async function withGeneratedPassword(
  observation: TableObservation,
  deps: TableChildDeps,
  canWrite: boolean,
): Promise<TableObservation> {
  if (!mayUseGenerated(observation)) return observation;
  const found = await ensureSecret(observation, deps, canWrite).catch((error: unknown) => {
    const refusal =
      statusOf(error) === 409 || statusOf(error) === 404 || isOtherUid(error) ? CHANGED : refusalOf(error);
    if (!refusal) throw error;
    return refusal;
  });
  if (found === undefined) return observation;
  if ("metadata" in found) return { ...observation, isPasswordGenerated: true, password: found.data ?? {} };
  // A refusal does not change whether the table uses the Secret. A table that never did is not affected.
  const isNeeded = wasInUse(observation) || needsNewPassword(observation);
  return { ...observation, isPasswordGenerated: wasInUse(observation), generatedFault: { blocker: found, isNeeded } };
}

/** Returns the Secret that the table uses, undefined if it uses none, or the reason why it has to wait. */
async function ensureSecret(
  observation: TableObservation,
  deps: TableChildDeps,
  canWrite: boolean,
): Promise<Secret | Blocker | undefined> {
  const { runtime, caches, signal } = deps;
  const { metadata } = observation.live;
  const { name } = generatedPasswordRef({ metadata, spec: observation.spec });
  // Use the cache of children, because it shows the operator's own writes at once.
  const call = { resource: SECRETS, store: storeOf(caches, SECRETS), signal };
  const secret: Secret | undefined = await runtime.reader.read({ namespace: metadata.namespace ?? "", name }, call);
  const step = planPassword(observation, secret, sha256);
  switch (step.kind) {
    case "Keep":
      return undefined;
    case "Use":
      return secret;
    case "Wait":
      return step.blocker;
    case "Write":
      if (!canWrite || !runtime.isLeading) return retry("Applying", `Secret ${name} has no password for the table yet`);
      return await writeSecret(observation, { secret, isRenewed: step.isRenewed }, deps);
  }
}

/**
 * Creates the Secret empty, and then fills it at that resource version, so that two operators agree on one password.
 * Server-side apply is the only way to create it with a role that is limited to named Secrets.
 */
async function writeSecret(
  { live, spec, cluster }: TableObservation,
  { secret, isRenewed }: { readonly secret: Secret | undefined; readonly isRenewed: boolean },
  { runtime, caches, signal }: TableChildDeps,
): Promise<Secret | Blocker> {
  if (!cluster) return CHANGED;
  const { name, key } = generatedPasswordRef({ metadata: live.metadata, spec });
  const scope = { namespace: live.metadata.namespace ?? "", name };
  const annotations = {
    [PASSWORD_OF]: passwordOwnerOf(spec.clusterRef.name, tableNameOf(live)),
    [GENERATED_FOR]: live.metadata.uid ?? "",
    [CLUSTER_ID]: cluster.status?.clusterID ?? "",
  };
  const own = { ...scope, labels: retainedLabelsOf(spec.clusterRef.name), annotations };
  const empty = { apiVersion: "v1", kind: "Secret", metadata: withInherited(own, inheritedByCluster(cluster)) };
  const options = { fieldManager: FIELD_MANAGER, isForced: false, signal };
  const before = secret ?? (await runtime.client.apply<Secret>(SECRETS, empty, options));
  if (!secret && before.data !== undefined) return CHANGED;
  const { uid, resourceVersion } = before.metadata;
  const patch = planPasswordMetadata(cluster, before);
  const body = {
    metadata: { ...patch, annotations: { ...patch?.annotations, ...annotations }, uid, resourceVersion },
    ...(isRenewed && { data: { [key]: btoa(randomHex(PASSWORD_SIZE_BYTES)), [previousKeyOf(key)]: null } }),
  };
  const written = await runtime.client.merge<Secret>(SECRETS, { scope, body, signal });
  storeOf(caches, SECRETS).put(written);
  return written;
}
