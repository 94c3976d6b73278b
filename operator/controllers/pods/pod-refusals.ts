/**
 * Finds out why Kubernetes refuses a StatefulSet's pod, by a dry run.
 * If the operator lacks the permission to create pods, it carries on without this diagnosis.
 */

import type { KubeObject } from "../../kube/core/api-object.ts";
import { PODS } from "../../resources/kinds.ts";
import type { StatefulSet } from "../core/cluster-observation.ts";
import { type ClientCall, isQuotaExceeded, tryCreation } from "../dry-run.ts";
import { fitsOnceGone, trialPod } from "./core/trial-pod.ts";

type WholePod = KubeObject & { readonly spec: Parameters<typeof fitsOnceGone>[1] };

/**
 * Tests with a dry run whether Kubernetes would admit a pod from the StatefulSet's newest template.
 * Returns the error message if it would not. Returns undefined if it would, or if RBAC forbids the dry run.
 * @param leaving the old pod that the new one will replace, if any. Its share of a ResourceQuota is treated as free.
 */
export async function findRefusal(
  { set, name, leaving }: { readonly set: StatefulSet; readonly name: string; readonly leaving?: KubeObject },
  call: ClientCall,
): Promise<string | undefined> {
  const refusal = await tryCreation(PODS, trialPod(set, name), call);
  if (refusal === undefined || refusal.isRightMissing) return undefined;
  if (leaving && isQuotaExceeded(refusal)) {
    const { namespace = "", name: old = "" } = leaving.metadata;
    const pod = await call.client.get<WholePod>(PODS, { namespace, name: old }, { signal: call.signal });
    if (pod && fitsOnceGone(refusal.message, pod.spec)) return undefined;
  }
  return refusal.message;
}
