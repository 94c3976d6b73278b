/**
 * Prepares the pods of a StatefulSet that is about to be deleted without them:
 * - The PikaCluster becomes their second owner, so that they go with it if it is deleted before the StatefulSet is back.
 *   Some platforms allow that only with the right to delete pods. There the pods get no owner.
 * - They get Argo CD's `Prune=false`. With label tracking, an application that is named like the cluster takes a pod without an
 *   owner for one of its own resources.
 */

import { isOtherUid, statusOf } from "../../kube/api-error.ts";
import { controllerUidOf } from "../../kube/core/api-object.ts";
import { PODS } from "../../resources/kinds.ts";
import { refusalOf } from "../child-applier.ts";
import type { ClusterCall } from "../cluster/presence.ts";
import type { Pod, StatefulSet } from "../core/cluster-observation.ts";
import { ownershipOf } from "../volumes/core/plan-claims.ts";

const SYNC_OPTIONS = "argocd.argoproj.io/sync-options";
const NO_PRUNING = "Prune=false";

/** Returns false if a pod has changed or gone since it was observed. The StatefulSet must then stay until the next reconcile. */
export async function guardPods(set: StatefulSet, pods: readonly Pod[], call: ClusterCall): Promise<boolean> {
  try {
    for (const pod of pods.filter((one) => controllerUidOf(one) === set.metadata.uid)) await guardPod(pod, call);
    return true;
  } catch (error) {
    if (statusOf(error) !== 404 && !isOtherUid(error)) throw error;
    return false;
  }
}

async function guardPod({ metadata }: Pod, { runtime, cluster, signal }: ClusterCall): Promise<void> {
  const { namespace = "", name = "", uid, resourceVersion, annotations } = metadata;
  const patch = (fields: object) =>
    runtime.client.merge(PODS, { scope: { namespace, name }, body: { metadata: { ...fields, uid } }, signal });
  const ownership = ownershipOf(cluster, { metadata }, true);
  // A merge patch replaces the whole list of owners, so it names the version that the list was read from.
  if (ownership) {
    await patch({ ...ownership, resourceVersion }).catch((error: unknown) => {
      if (isOtherUid(error) || !refusalOf(error)) throw error;
    });
  }
  const options = annotations?.[SYNC_OPTIONS]?.split(",") ?? [];
  if (!options.includes(NO_PRUNING))
    await patch({ annotations: { [SYNC_OPTIONS]: [...options, NO_PRUNING].join(",") } });
}
