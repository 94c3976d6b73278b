/**
 * Builds the pod that a StatefulSet would create, for a dry run against the API server.
 * Also decides whether a pod that a quota refused will fit once the pod that it replaces is gone. Pure.
 */

import type { V1PodSpec } from "@kubernetes/client-node";
import { greater } from "../../../../node/base/extremes.ts";
import { apiVersionOf, type KubeObject, type Wire } from "../../../kube/core/api-object.ts";
import { nanosOf } from "../../../kube/core/quantity.ts";
import { STATEFUL_SETS } from "../../../resources/kinds.ts";
import type { StatefulSet } from "../../core/cluster-observation.ts";

type PodSpec = Wire<V1PodSpec>;
type Container = PodSpec["containers"][number];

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

/**
 * Matches a quota's refusal, such as
 * `exceeded quota: q, requested: limits.memory=2Gi, used: limits.memory=5Gi, limited: limits.memory=6Gi`.
 */
const QUOTA_WORDS = /exceeded quota: [^,]+, requested: (\S+), used: (\S+), limited: (\S+)/;

/**
 * Whether a pod that a quota refused will fit once the pod `leaving` no longer counts against the quota.
 * False for all other refusals.
 * Kubernetes names only one exceeded quota, so other quotas in the namespace are not checked.
 */
export function fitsOnceGone(refusal: string, leaving: PodSpec): boolean {
  const [, ...parts] = QUOTA_WORDS.exec(refusal) ?? [];
  const [requested, used, limited] = parts.map(readAmounts);
  if (!requested || !used || !limited) return false;
  return [...requested].every(([resource, wanted]) => {
    const left = (used.get(resource) ?? 0n) - usageOf(leaving, resource);
    return left + wanted <= (limited.get(resource) ?? 0n);
  });
}

function readAmounts(text: string): ReadonlyMap<string, bigint> {
  const pairs = text.split(",").map((pair) => pair.split("="));
  return new Map(pairs.map(([resource = "", amount = ""]) => [resource, nanosOf(amount) ?? 0n]));
}

const ONE = 1_000_000_000n;

/**
 * Returns how much of `resource`, such as `limits.memory`, a pod counts against a ResourceQuota, in billionths of its unit.
 * Source: Kubernetes, "Resource Quotas".
 */
function usageOf({ containers, initContainers = [], overhead }: PodSpec, resource: string): bigint {
  if (resource === "pods" || resource === "count/pods") return ONE;
  const [, kind = "requests", name = ""] = /^(?:(requests|limits)\.)?(.+)$/.exec(resource) ?? [];
  const amountOf = ({ resources }: Container): bigint => {
    const amounts = resources?.[kind === "limits" ? "limits" : "requests"] as
      | Readonly<Record<string, string>>
      | undefined;
    return nanosOf(amounts?.[name] ?? "0") ?? 0n;
  };
  // A native sidecar is an init container that keeps running, beside all later init containers and the main containers.
  let sidecars = 0n;
  const phases: bigint[] = [];
  for (const container of initContainers) {
    if (container.restartPolicy === "Always") sidecars += amountOf(container);
    else phases.push(sidecars + amountOf(container));
  }
  const running = containers.reduce((total, container) => total + amountOf(container), sidecars);
  const most = phases.reduce(greater, running);
  // Kubernetes adds the pod's `spec.overhead` to a limit only if some container sets that limit.
  if (kind === "limits" && most === 0n) return 0n;
  return most + (nanosOf((overhead as Readonly<Record<string, string>> | undefined)?.[name] ?? "0") ?? 0n);
}
