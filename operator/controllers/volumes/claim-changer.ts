/** Patches volume claims as planned: expands or modifies them, and adds or removes the PikaCluster as their owner. It never deletes a claim. */

import { messageOf } from "../../../node/base/errors.ts";
import { isOtherUid, statusOf } from "../../kube/api-error.ts";
import { keyOf } from "../../kube/core/api-object.ts";
import { CLAIMS, PIKA_CLUSTERS } from "../../resources/kinds.ts";
import type { OperatorRuntime } from "../../runtime/operator-runtime.ts";
import type { NamespaceCaches } from "../caches.ts";
import type { Claim } from "../core/cluster-observation.ts";
import { type Blocker, retry } from "../core/task.ts";
import { forbiddenOf, isRightMissing } from "../forbidden.ts";
import { GROWTH_REFUSED, markRefusal } from "./core/growth-marks.ts";
import type { ClaimChange } from "./core/plan-claims.ts";

/** The retry interval after a refused patch. It is long because someone has to change the StorageClass or the quota. */
const REFUSED_RETRY_MS = 10_000;

interface ChangeCall {
  readonly runtime: OperatorRuntime;
  readonly caches: NamespaceCaches;
  readonly signal: AbortSignal;
  /** Collects the names of the claims whose expansion the API server refuses. */
  readonly refused?: Set<string>;
}

function notModified(claim: string | undefined, why: string): Blocker {
  return retry("VolumeNotModified", `volumeAttributesClassName cannot be set on ${claim}: ${why}`, REFUSED_RETRY_MS);
}

function refusalOf(
  error: unknown,
  { claim: { metadata, spec }, body, attributesClass }: ClaimChange,
): Blocker | undefined {
  const status = statusOf(error);
  if (isRightMissing(error)) return forbiddenOf(error);
  // Treat 400 as a refusal too, because it is the default status code when an admission webhook denies a request.
  if (status !== 400 && status !== 403 && status !== 422) return undefined;
  if (!body.spec) return retry("Forbidden", `the volume ${metadata.name}: ${messageOf(error)}`, REFUSED_RETRY_MS);
  if (attributesClass) return notModified(metadata.name, messageOf(error));
  const where = `the volume ${metadata.name} of StorageClass ${spec?.storageClassName ?? '""'}`;
  return retry("VolumeNotResized", `${where} cannot be expanded: ${messageOf(error)}`, REFUSED_RETRY_MS);
}

/**
 * Patches the claims, and returns a blocker if the API server refuses a patch.
 * A claim that was changed or deleted meanwhile is skipped, since its watch event starts another reconcile.
 * @throws any other error of the API server.
 */
export async function changeClaims(changes: readonly ClaimChange[], call: ChangeCall): Promise<Blocker | undefined> {
  const { runtime, caches, signal } = call;
  let blocker: Blocker | undefined;
  for (const planned of changes) {
    const { claim, body, growth, attributesClass } = planned;
    if (!runtime.isLeading) return blocker;
    const { namespace = "", name = "", uid } = claim.metadata;
    // Choose the resourceVersion on which the patch is conditional.
    // Normally take the latest from the cache, because an earlier patch in this loop may have changed the same claim.
    // An automatic expansion uses the planned version, so it fails after any change.
    const { resourceVersion } = (growth ? claim : (caches.claims.byKey(keyOf(claim)) ?? claim)).metadata;
    try {
      const change = { ...body, metadata: { ...body.metadata, uid, resourceVersion } };
      const written = await runtime.client.merge<Claim>(CLAIMS, { scope: { namespace, name }, body: change, signal });
      caches.claims.put(written);
      if (attributesClass && written.spec?.volumeAttributesClassName !== attributesClass)
        blocker ??= notModified(name, "this Kubernetes drops the field. Upgrade it to 1.34, or remove the field");
      if (growth) {
        const event = { type: "Normal", reason: "VolumeGrown", action: "Expand", message: growth.message } as const;
        runtime.events.record({ resource: PIKA_CLUSTERS, object: growth.cluster, ...event });
      }
    } catch (error) {
      if (statusOf(error) === 404 || isOtherUid(error)) continue;
      const refusal = refusalOf(error, planned);
      if (!refusal) throw error;
      if (body.spec && !attributesClass) call.refused?.add(name);
      const isStepRefused = growth !== undefined && refusal.reason === "VolumeNotResized";
      const unresolved = isStepRefused
        ? await recordRefusal(claim, markRefusal(claim, messageOf(error), growth.nowMs), call)
        : refusal;
      blocker ??= unresolved;
    }
  }
  return blocker;
}

/**
 * Records a refused expansion in an annotation of the claim. The operator may not read StorageClasses, so a refusal is its only
 * evidence that the claim cannot grow.
 */
async function recordRefusal(claim: Claim, mark: string | undefined, call: ChangeCall): Promise<Blocker | undefined> {
  if (mark === undefined) return undefined;
  return await changeClaims([{ claim, body: { metadata: { annotations: { [GROWTH_REFUSED]: mark } } } }], call);
}
