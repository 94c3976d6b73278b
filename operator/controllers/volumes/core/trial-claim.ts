/**
 * Builds the claim that a StatefulSet would create, for a dry run against the API server.
 * Also computes what claims count against quotas. Pure.
 */

import { greater } from "../../../../node/base/extremes.ts";
import { nanosOf } from "../../../kube/core/quantity.ts";
import type { Claim, StatefulSet } from "../../core/cluster-observation.ts";
import { type Charge, ONE_OBJECT, type Replacement } from "../../core/quotas.ts";
import { claimNameOf } from "../../pods/core/node-places.ts";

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

/** Returns what `wanted` would count against quotas, and what the deletion of `leaving` would free. */
export function predictReplacement(wanted: Claim, leaving: Claim): Replacement {
  const oldClass = leaving.spec?.storageClassName;
  // A template without a class gets the default one, as the old claim did.
  return { added: chargeOf(wanted, wanted.spec?.storageClassName ?? oldClass), freed: chargeOf(leaving, oldClass) };
}

/** Source: Kubernetes, "Resource Quotas". */
function chargeOf({ spec, status }: Claim, storageClass: string | undefined): Charge {
  const sizes = [spec?.resources?.requests?.storage, status?.allocatedResources?.storage];
  const storage = sizes.map((size) => nanosOf(size ?? "0") ?? 0n).reduce(greater);
  const prefixes = storageClass ? ["", `${storageClass}.storageclass.storage.k8s.io/`] : [""];
  const attributeClasses = [
    spec?.volumeAttributesClassName,
    status?.currentVolumeAttributesClassName,
    status?.modifyVolumeStatus?.targetVolumeAttributesClassName,
  ];
  return {
    amounts: new Map([
      ["count/persistentvolumeclaims", ONE_OBJECT],
      ...prefixes.flatMap((prefix): [string, bigint][] => [
        [`${prefix}persistentvolumeclaims`, ONE_OBJECT],
        [`${prefix}requests.storage`, storage],
      ]),
    ]),
    scopes: { VolumeAttributesClass: attributeClasses.flatMap((name) => name || []) },
  };
}
