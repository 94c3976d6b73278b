/** Deletes the StatefulSets and claims that core/unbound-claims.ts has planned to replace. A claim that was bound meanwhile stays. */

import { statusOf } from "../../kube/api-error.ts";
import type { KubeObject, Resource } from "../../kube/core/api-object.ts";
import { CLAIMS, PIKA_CLUSTERS, STATEFUL_SETS } from "../../resources/kinds.ts";
import { readUncached } from "../cluster/presence.ts";
import type { RemovalCall } from "./claim-remover.ts";
import type { UnboundPlan } from "./core/unbound-claims.ts";

export async function removeUnbound({ sets, claims }: UnboundPlan, call: RemovalCall): Promise<void> {
  if (sets.length + claims.length === 0) return;
  const { runtime, cluster, signal } = call;
  const now = await readUncached(cluster, runtime, signal);
  if (now?.metadata.generation !== cluster.metadata.generation) return;
  for (const set of sets) await remove(STATEFUL_SETS, set, call);
  for (const claim of claims) {
    if (!(await remove(CLAIMS, claim, call))) continue;
    runtime.events.record({
      resource: PIKA_CLUSTERS,
      object: cluster,
      type: "Normal",
      reason: "ClaimReplaced",
      action: "Reconcile",
      message: `deleted the claim ${claim.metadata.name}, which was never bound and does not match the spec`,
    });
  }
}

/** Deletes the object only in the version that was observed. */
async function remove(
  resource: Resource,
  { metadata }: KubeObject,
  { runtime, signal }: RemovalCall,
): Promise<boolean> {
  const { namespace = "", name = "", uid, resourceVersion } = metadata;
  if (uid === undefined || resourceVersion === undefined || !runtime.isLeading) return false;
  try {
    return await runtime.client.delete(resource, { namespace, name }, { uid, resourceVersion, signal });
  } catch (error) {
    if (statusOf(error) === 409) return false;
    throw error;
  }
}
