/**
 * Keeps Argo CD from pruning a StatefulSet's pods while they have no owner.
 * With label tracking, an application that is named like the cluster takes such a pod for one of its own resources.
 * An owner reference would serve every tool, but some platforms allow setting one only with the right to delete pods.
 */

import { isOtherUid, statusOf } from "../../kube/api-error.ts";
import { controllerUidOf } from "../../kube/core/api-object.ts";
import { PODS } from "../../resources/kinds.ts";
import type { ClusterCall } from "../cluster/presence.ts";
import type { Pod, StatefulSet } from "../core/cluster-observation.ts";

const SYNC_OPTIONS = "argocd.argoproj.io/sync-options";
const NO_PRUNING = "Prune=false";

export async function guardPods(
  set: StatefulSet,
  pods: readonly Pod[],
  { runtime, signal }: ClusterCall,
): Promise<void> {
  for (const pod of pods.filter((one) => controllerUidOf(one) === set.metadata.uid)) {
    const { namespace = "", name = "", uid, annotations } = pod.metadata;
    const options = annotations?.[SYNC_OPTIONS]?.split(",") ?? [];
    if (options.includes(NO_PRUNING)) continue;
    const body = { metadata: { uid, annotations: { [SYNC_OPTIONS]: [...options, NO_PRUNING].join(",") } } };
    await runtime.client.merge(PODS, { scope: { namespace, name }, body, signal }).catch((error: unknown) => {
      if (statusOf(error) !== 404 && !isOtherUid(error)) throw error;
    });
  }
}
