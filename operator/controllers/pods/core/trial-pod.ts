/** Builds the pod that a StatefulSet would create, for a dry run against the API server. Pure. */

import { apiVersionOf, type KubeObject } from "../../../kube/core/api-object.ts";
import { STATEFUL_SETS } from "../../../resources/kinds.ts";
import type { StatefulSet } from "../../core/cluster-observation.ts";

/** Builds the pod as the StatefulSet controller would, from the newest template. */
export function trialPod({ metadata, spec, status }: StatefulSet, name: string): KubeObject {
  const { template, volumeClaimTemplates = [], serviceName } = spec ?? {};
  const claims = volumeClaimTemplates.map((claim) => {
    const volume = claim.metadata?.name ?? "";
    return { name: volume, persistentVolumeClaim: { claimName: `${volume}-${name}` } };
  });
  const others = (template?.spec?.volumes ?? []).filter(({ name: own }) => !claims.some((claim) => claim.name === own));
  const labels = {
    ...template?.metadata?.labels,
    "statefulset.kubernetes.io/pod-name": name,
    "apps.kubernetes.io/pod-index": name.slice(name.lastIndexOf("-") + 1),
    ...(status?.updateRevision === undefined ? {} : { "controller-revision-hash": status.updateRevision }),
  };
  const owner = { apiVersion: apiVersionOf(STATEFUL_SETS), kind: STATEFUL_SETS.kind, name: metadata.name ?? "" };
  const pod = {
    apiVersion: "v1",
    kind: "Pod",
    metadata: {
      namespace: metadata.namespace ?? "",
      name,
      labels,
      annotations: template?.metadata?.annotations ?? {},
      ownerReferences: [{ ...owner, uid: metadata.uid ?? "", controller: true }],
    },
    spec: {
      ...template?.spec,
      hostname: name,
      subdomain: serviceName,
      volumes: [...others, ...claims],
    },
  };
  return pod;
}
