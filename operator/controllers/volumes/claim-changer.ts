/** Changes volumes' claims as planned: they grow, and belong to the PikaCluster or not. It deletes none. */

import { messageOf } from "../../../node/base/errors.ts";
import { isOtherUid, statusOf } from "../../kube/api-error.ts";
import { keyOf } from "../../kube/core/api-object.ts";
import { CLAIMS } from "../../resources/kinds.ts";
import type { OperatorRuntime } from "../../runtime/operator-runtime.ts";
import type { NamespaceCaches } from "../caches.ts";
import type { Claim } from "../core/cluster-observation.ts";
import { retry, type Unfinished } from "../core/task.ts";
import { forbiddenOf, isRightMissing } from "../forbidden.ts";
import type { ClaimChange } from "./core/plan-claims.ts";

/** StorageClasses and quotas are changed by people. */
const REFUSED_RETRY_MS = 10_000;

function refusalOf(error: unknown, { claim: { metadata, spec }, body }: ClaimChange): Unfinished | undefined {
  const status = statusOf(error);
  if (isRightMissing(error)) return forbiddenOf(error);
  if (status !== 403 && status !== 422) return undefined;
  if (!body.spec) return retry("Forbidden", `the volume ${metadata.name}: ${messageOf(error)}`, REFUSED_RETRY_MS);
  const where = `the volume ${metadata.name} of StorageClass ${spec?.storageClassName ?? '""'}`;
  return retry("VolumeNotResized", `${where} cannot be expanded: ${messageOf(error)}`, REFUSED_RETRY_MS);
}

/**
 * What the API server refused, if anything. A claim that changed meanwhile, or is gone, is left for the next look: its event
 * is on the way. @throws what it could not answer.
 */
export async function changeClaims(
  changes: readonly ClaimChange[],
  call: { readonly runtime: OperatorRuntime; readonly caches: NamespaceCaches; readonly signal: AbortSignal },
): Promise<Unfinished | undefined> {
  const { runtime, caches, signal } = call;
  let trouble: Unfinished | undefined;
  for (const planned of changes) {
    const { claim, body } = planned;
    if (!runtime.isLeading) return trouble;
    const { namespace = "", name = "", uid } = claim.metadata;
    // The change before it may have been of the same claim.
    const { resourceVersion } = (caches.claims.byKey(keyOf(claim)) ?? claim).metadata;
    try {
      const change = { ...body, metadata: { ...body.metadata, uid, resourceVersion } };
      const written = await runtime.client.merge<Claim>(CLAIMS, { scope: { namespace, name }, body: change, signal });
      caches.claims.put(written);
    } catch (error) {
      if (statusOf(error) === 404 || isOtherUid(error)) continue;
      const refusal = refusalOf(error, planned);
      if (!refusal) throw error;
      trouble ??= refusal;
    }
  }
  return trouble;
}
