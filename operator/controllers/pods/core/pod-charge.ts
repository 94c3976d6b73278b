/**
 * Computes what a pod counts against ResourceQuotas, and predicts what admission adds to a new pod. Pure.
 * The prediction is needed because a dry run returns no pod if a quota refuses it, or if the old pod still has its name.
 */

import type { V1Pod, V1PodSpec } from "@kubernetes/client-node";
import { greater } from "../../../../node/base/extremes.ts";
import { isFields } from "../../../../node/base/plain-data.ts";
import type { KubeObject, Wire } from "../../../kube/core/api-object.ts";
import { nanosOf } from "../../../kube/core/quantity.ts";
import { findLargest, type LimitItem } from "../../../resources/limit-ranges.ts";
import { type Charge, ONE_OBJECT } from "../../core/quotas.ts";

export type PodSpec = Wire<V1PodSpec>;
type Container = PodSpec["containers"][number];
type Amounts = Readonly<Record<string, string>>;

/** A pod as the API server returns it. The cache drops most of these fields. */
export type WholePod = KubeObject &
  Pick<Wire<V1Pod>, "status"> & {
    readonly metadata: { readonly managedFields?: readonly { readonly fieldsV1?: unknown }[] };
    readonly spec: PodSpec;
  };

/**
 * Returns the spec that admission would make of `wanted`, which replaces the pod `old`.
 * The defaults come from the LimitRanges. Injected containers, the overhead and a default PriorityClass come from `old`.
 * Returns undefined if `old` cannot show them, because the RuntimeClass changes or the PriorityClass is no longer named.
 */
export function predictAdmission(wanted: PodSpec, old: WholePod, limits: readonly LimitItem[]): PodSpec | undefined {
  const { runtimeClassName, overhead, priorityClassName } = old.spec;
  const keepsRuntime = (wanted.runtimeClassName ?? runtimeClassName) === runtimeClassName;
  if (!keepsRuntime || (!wanted.priorityClassName && wasSent(old, ["f:priorityClassName"]))) return undefined;
  const hasOverhead = wanted.runtimeClassName !== undefined || !wasSent(old, ["f:runtimeClassName"]);
  const admit = (field: "containers" | "initContainers"): Container[] => {
    const own = wanted[field] ?? [];
    const isInjected = ({ name }: Container): boolean =>
      !own.some((one) => one.name === name) && !wasSent(old, [`f:${field}`, `k:${JSON.stringify({ name })}`]);
    return [...(old.spec[field] ?? []).filter(isInjected), ...own.map((one) => withDefaults(one, limits))];
  };
  return {
    ...wanted,
    containers: admit("containers"),
    initContainers: admit("initContainers"),
    ...(hasOverhead && overhead && { overhead }),
    ...(!wanted.priorityClassName && priorityClassName && { priorityClassName }),
  };
}

/** Whether the pod's creator sent this field of the spec. The fields that admission adds have no manager. */
function wasSent({ metadata }: WholePod, path: readonly string[]): boolean {
  const step = (value: unknown, key: string): unknown => (isFields(value) ? value[key] : undefined);
  return (metadata.managedFields ?? []).some(({ fieldsV1 }) => ["f:spec", ...path].reduce(step, fieldsV1));
}

/** A missing request takes the container's own limit first, and only then the default of a LimitRange. */
function withDefaults(container: Container, items: readonly LimitItem[]): Container {
  const { requests, limits } = container.resources ?? {};
  const resources = {
    requests: { ...findLargest(items, "defaultRequest"), ...limits, ...requests },
    limits: { ...findLargest(items, "default"), ...limits },
  };
  return { ...container, resources };
}

export function chargeOfPod({ spec, status }: Pick<WholePod, "spec" | "status">): Charge {
  const [requests, limits] = [totalsOf(spec, "requests"), totalsOf(spec, "limits")];
  const running: [string, bigint][] = [
    ["pods", ONE_OBJECT],
    ...requests,
    ...[...requests].map(([name, amount]): [string, bigint] => [`requests.${name}`, amount]),
    ...[...limits].map(([name, amount]): [string, bigint] => [`limits.${name}`, amount]),
  ];
  const hasEnded = status?.phase === "Failed" || status?.phase === "Succeeded";
  const isBestEffort = [...(spec.initContainers ?? []), ...spec.containers].every(({ resources }) =>
    [resources?.requests, resources?.limits].every((own) => !nanosOf(own?.cpu ?? "") && !nanosOf(own?.memory ?? "")),
  );
  const when = (applies: boolean): string[] => (applies ? [""] : []);
  return {
    amounts: new Map([["count/pods", ONE_OBJECT], ...(hasEnded ? [] : running)]),
    scopes: {
      Terminating: when(spec.activeDeadlineSeconds !== undefined),
      NotTerminating: when(spec.activeDeadlineSeconds === undefined),
      BestEffort: when(isBestEffort),
      NotBestEffort: when(!isBestEffort),
      CrossNamespacePodAffinity: when(hasCrossNamespaceAffinity(spec)),
      PriorityClass: spec.priorityClassName ? [spec.priorityClassName] : [],
    },
  };
}

/** Returns the pod's requests or limits, in billionths of each unit. */
function totalsOf(spec: PodSpec, kind: "requests" | "limits"): Map<string, bigint> {
  const { containers, initContainers = [] } = spec;
  const overhead: Amounts = spec.overhead ?? {};
  const named = [...initContainers, ...containers].flatMap(({ resources }) => Object.keys(resources?.[kind] ?? {}));
  // Kubernetes adds the overhead to a limit only if some container sets that limit.
  const names = new Set([...named, ...(kind === "requests" ? Object.keys(overhead) : [])]);
  const totalOf = (name: string): bigint => {
    const amountOf = ({ resources }: Container): bigint => nanosOf(String(resources?.[kind]?.[name] ?? 0)) ?? 0n;
    // A native sidecar is an init container that keeps running, beside all later init containers and the main containers.
    let sidecars = 0n;
    const phases: bigint[] = [];
    for (const container of initContainers) {
      if (container.restartPolicy === "Always") sidecars += amountOf(container);
      else phases.push(sidecars + amountOf(container));
    }
    const running = containers.reduce((total, container) => total + amountOf(container), sidecars);
    return phases.reduce(greater, running) + (nanosOf(overhead[name] ?? "0") ?? 0n);
  };
  return new Map([...names].map((name) => [name, totalOf(name)]));
}

function hasCrossNamespaceAffinity({ affinity }: PodSpec): boolean {
  const terms = [affinity?.podAffinity, affinity?.podAntiAffinity].flatMap((rules) => [
    ...(rules?.requiredDuringSchedulingIgnoredDuringExecution ?? []),
    ...(rules?.preferredDuringSchedulingIgnoredDuringExecution ?? []).map(({ podAffinityTerm }) => podAffinityTerm),
  ]);
  return terms.some(({ namespaces = [], namespaceSelector }) => namespaces.length > 0 || namespaceSelector);
}
