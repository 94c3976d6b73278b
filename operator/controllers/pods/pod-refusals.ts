/** Finds out whether and why Kubernetes would refuse the pods of a StatefulSet's newest template. */

import type { KubeObject } from "../../kube/core/api-object.ts";
import { LIMIT_RANGES, PODS, QUOTAS } from "../../resources/kinds.ts";
import { itemsOf, type LimitRange } from "../../resources/limit-ranges.ts";
import type { StatefulSet } from "../core/cluster-observation.ts";
import { countFitting, type Quota, type Replacement } from "../core/quotas.ts";
import { type ClientCall, listAll, type Refusal, tryCreation, tryReplacement } from "../dry-run.ts";
import { isRightMissing } from "../forbidden.ts";
import { chargeOfPod, predictAdmission, type WholePod } from "./core/pod-charge.ts";
import { trialPod } from "./core/trial-pod.ts";

/**
 * Tests with a dry run whether Kubernetes would admit the pod. Returns the refusal if it would not, or if RBAC forbids the test.
 * @param leaving the old pod that the new one will replace, if any. Its share of the quotas is treated as free.
 */
export function findRefusal(
  { set, name, leaving }: { readonly set: StatefulSet; readonly name: string; readonly leaving?: KubeObject },
  call: ClientCall,
): Promise<Refusal | undefined> {
  const object = trialPod(set, name);
  if (!leaving) return tryCreation(PODS, object, call);
  return tryReplacement({ resource: PODS, object, predict: () => predictReplacement(set, leaving, call) }, call);
}

/**
 * Returns how many of the pods the quotas let the StatefulSet replace at once. Returns 0 if that cannot be determined.
 * A dry run shows only that one new pod fits.
 */
export async function countReplaceable(
  set: StatefulSet,
  pods: readonly [KubeObject, ...KubeObject[]],
  call: ClientCall,
): Promise<number> {
  const { namespace = "" } = set.metadata;
  try {
    const quotas = await Array.fromAsync(listAll<Quota>(QUOTAS, namespace, call));
    if (quotas.length === 0) return pods.length;
    const first = await predictReplacement(set, pods[0], call);
    const labelSelector = Object.entries(set.spec?.selector.matchLabels ?? {})
      .map((pair) => pair.join("="))
      .join(",");
    const { items } = await call.client.listPage(PODS, {
      namespace,
      parameters: { labelSelector },
      signal: call.signal,
    });
    const names = new Set(pods.map(({ metadata }) => metadata.name));
    const charges = (items as readonly WholePod[]).filter(({ metadata }) => names.has(metadata.name)).map(chargeOfPod);
    return first ? countFitting(quotas, first.added, charges) : 0;
  } catch (error) {
    if (!isRightMissing(error)) throw error;
    return 0;
  }
}

async function predictReplacement(
  set: StatefulSet,
  leaving: KubeObject,
  call: ClientCall,
): Promise<Replacement | undefined> {
  const { namespace = "", name = "" } = leaving.metadata;
  const old = await call.client.get<WholePod>(PODS, { namespace, name }, { signal: call.signal });
  const ranges = await Array.fromAsync(listAll<LimitRange>(LIMIT_RANGES, namespace, call));
  const wanted = set.spec?.template.spec;
  const spec = old && wanted && predictAdmission(wanted, old, itemsOf(ranges));
  return spec && { added: chargeOfPod({ spec }), freed: chargeOfPod(old) };
}
