/**
 * Builds the claim that a StatefulSet would create, for a dry run against the API server.
 * Also decides whether it fits the namespace's quotas once the claim that it replaces is gone. Pure.
 */

import type { V1ResourceQuota } from "@kubernetes/client-node";
import type { KubeObject, Wire } from "../../../kube/core/api-object.ts";
import { nanosOf } from "../../../kube/core/quantity.ts";
import type { Claim, StatefulSet } from "../../core/cluster-observation.ts";
import { claimNameOf } from "../../pods/core/node-places.ts";

export type Quota = KubeObject & Pick<Wire<V1ResourceQuota>, "spec" | "status">;

export function trialClaim({ metadata, spec }: StatefulSet, pod: string): Claim {
  const [template] = spec?.volumeClaimTemplates ?? [];
  return {
    apiVersion: "v1",
    kind: "PersistentVolumeClaim",
    metadata: {
      namespace: metadata.namespace ?? "",
      name: claimNameOf(pod),
      labels: { ...template?.metadata?.labels, ...spec?.selector.matchLabels },
      annotations: template?.metadata?.annotations ?? {},
    },
    spec: template?.spec ?? {},
  };
}

/**
 * Returns the quota and resource that `wanted` would still exceed without `leaving`, such as `quota team, requests.storage`.
 * A quota with scopes is skipped, because a new claim has no VolumeAttributesClass, and the other scopes select only pods.
 */
export function findExceededQuota(quotas: readonly Quota[], wanted: Claim, leaving: Claim): string | undefined {
  // A template without a class gets the default one, as the old claim did.
  const added = usageOf(wanted, wanted.spec?.storageClassName ?? leaving.spec?.storageClassName);
  const freed = usageOf(leaving, leaving.spec?.storageClassName);
  for (const { metadata, spec, status } of quotas) {
    if (spec?.scopes?.length || spec?.scopeSelector) continue;
    for (const [resource, amount] of added) {
      const [limit, used] = [nanosOf(status?.hard?.[resource] ?? ""), nanosOf(status?.used?.[resource] ?? "0") ?? 0n];
      if (limit !== undefined && used - (freed.get(resource) ?? 0n) + amount > limit)
        return `exceeded quota: ${metadata.name}, limited: ${resource}=${status?.hard?.[resource]}`;
    }
  }
  return undefined;
}

const ONE = 1_000_000_000n;

/** Returns what a claim counts against quotas, in billionths of each unit. Source: Kubernetes, "Resource Quotas". */
function usageOf({ spec }: Claim, storageClass: string | undefined): Map<string, bigint> {
  const storage = nanosOf(spec?.resources?.requests?.storage ?? "0") ?? 0n;
  const prefixes = storageClass ? ["", `${storageClass}.storageclass.storage.k8s.io/`] : [""];
  return new Map([
    ["count/persistentvolumeclaims", ONE],
    ...prefixes.flatMap((prefix): [string, bigint][] => [
      [`${prefix}persistentvolumeclaims`, ONE],
      [`${prefix}requests.storage`, storage],
    ]),
  ]);
}
