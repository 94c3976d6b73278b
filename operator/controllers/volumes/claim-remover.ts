/**
 * Deletes the claims of retired nodes, and claims that were never bound.
 * Only this file, volume-replacer.ts and replacement-actions.ts delete a bound claim.
 * Safeguards:
 * - Each deletion is conditional on the object's UID and resourceVersion.
 * - The operator must still hold its leader election Lease.
 * - The PikaCluster and a retired node's pod are first read from the API server, because the caches may be stale.
 */

import { statusOf } from "../../kube/api-error.ts";
import type { KubeObject, Resource } from "../../kube/core/api-object.ts";
import { CLAIMS, PODS, STATEFUL_SETS } from "../../resources/kinds.ts";
import { recordEvent } from "../cluster/cluster-events.ts";
import { type ClusterCall, isSpecCurrent } from "../cluster/presence.ts";
import type { Claim } from "../core/cluster-observation.ts";
import { claimNameOf } from "../pods/core/node-places.ts";
import type { UnboundPlan } from "./core/unbound-claims.ts";

/** Deletes the claims of retired nodes. A claim that has changed since the plan is left for the next reconcile. */
export async function removeClaims(claims: readonly Claim[], call: ClusterCall): Promise<void> {
  const { runtime, signal } = call;
  // Confirm the spec with the API server first, because a newer spec may ask to retain the volumes.
  if (!(await isSpecCurrent(call))) return;
  for (const claim of claims) {
    const { namespace = "", name = "" } = claim.metadata;
    const pod = await runtime.client.get(PODS, { namespace, name: name.replace(claimNameOf(""), "") }, { signal });
    if (pod !== undefined || !(await removeObserved(CLAIMS, claim, call))) continue;
    const message = `deleted the volume ${name} of a removed node, because spec.nodes.storage.onScaleIn is Delete`;
    recordEvent(call, { type: "Normal", reason: "VolumeDeleted", action: "Scale", message });
  }
}

/** Deletes the StatefulSets and claims that core/unbound-claims.ts has planned to replace. A claim that was bound meanwhile stays. */
export async function removeUnbound({ sets, claims }: UnboundPlan, call: ClusterCall): Promise<void> {
  if (sets.length + claims.length === 0) return;
  if (!(await isSpecCurrent(call))) return;
  for (const set of sets) await removeObserved(STATEFUL_SETS, set, call);
  for (const claim of claims) {
    if (!(await removeObserved(CLAIMS, claim, call))) continue;
    const message = `deleted the claim ${claim.metadata.name}, which was never bound and does not match the spec`;
    recordEvent(call, { type: "Normal", reason: "ClaimReplaced", action: "Reconcile", message });
  }
}

/** Deletes the object, unless it has changed since it was observed. */
export async function removeObserved(
  resource: Resource,
  { metadata }: KubeObject,
  { runtime, signal, isOrphaning }: ClusterCall & { readonly isOrphaning?: boolean },
): Promise<boolean> {
  const { namespace = "", name = "", uid, resourceVersion } = metadata;
  if (uid === undefined || resourceVersion === undefined || !runtime.isLeading) return false;
  try {
    return await runtime.client.delete(
      resource,
      { namespace, name },
      { uid, resourceVersion, signal, ...(isOrphaning && { isOrphaning }) },
    );
  } catch (error) {
    if (statusOf(error) === 409) return false;
    throw error;
  }
}
