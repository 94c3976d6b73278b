/** The rules that managed Kubernetes platforms and add-ons impose on a namespace's objects. Each rule returns its violations. */

import type { V1NetworkPolicySpec, V1PersistentVolumeClaimSpec, V1PodTemplateSpec } from "@kubernetes/client-node";
import { valueAt } from "../../operator/api/v1alpha1/cluster/stored-spec.ts";
import { canonicalJson } from "../../operator/kube/core/intent.ts";
import { nanosOf } from "../../operator/kube/core/quantity.ts";
import type { Rendered } from "../chart/helm.ts";

type Objects = readonly Rendered[];
type Pod = V1PodTemplateSpec & { readonly name: string };

interface IngressRule {
  readonly ports: readonly { readonly port: number }[];
  readonly from?: readonly { readonly ipBlock?: { readonly cidr: string } }[];
}

function at<T>(object: unknown, path: string): T | undefined {
  return valueAt(object, path.split(".")) as T | undefined;
}

function amountOf(quantity: unknown): bigint {
  return nanosOf(String(quantity)) ?? 0n;
}

function podsOf(objects: Objects): Pod[] {
  return objects.flatMap((object) => {
    const pod = object.kind === "Pod" ? object : at<object>(object, "spec.template");
    return pod ? [{ ...pod, name: object.metadata.name } as Pod] : [];
  });
}

/** Returns the ingress rules of the NetworkPolicies that select a pod, or undefined if no policy selects it. */
function ingressOf({ metadata }: Pod, objects: Objects): IngressRule[] | undefined {
  const policies = objects.filter(({ kind, spec }) => {
    if (kind !== "NetworkPolicy") return false;
    const wanted = Object.entries((spec as V1NetworkPolicySpec).podSelector?.matchLabels ?? {});
    return wanted.every(([key, value]) => metadata?.labels?.[key] === value);
  });
  return policies.length === 0
    ? undefined
    : policies.flatMap((policy) => at<IngressRule[]>(policy, "spec.ingress") ?? []);
}

function opens({ ports }: IngressRule, wanted: unknown): boolean {
  return ports.some(({ port }) => port === wanted);
}

function probedPortsOf({ spec }: Pod): unknown[] {
  return (spec?.containers ?? []).flatMap(({ readinessProbe, livenessProbe, ports }) =>
    [readinessProbe, livenessProbe].flatMap((probe) => {
      const port = (probe?.httpGet ?? probe?.tcpSocket)?.port;
      return ports?.find(({ name }) => name === port)?.containerPort ?? port ?? [];
    }),
  );
}

function ofPods(violates: (pod: Pod, objects: Objects) => boolean | undefined): (objects: Objects) => string[] {
  return (objects) =>
    podsOf(objects)
      .filter((pod) => violates(pod, objects))
      .map(({ name }) => name);
}

const RULES: Readonly<Record<string, (objects: Objects) => string[]>> = {
  // Compute Engine rejects hyperdisk-balanced volumes below 4Gi, and its CSI driver does not round the size up.
  "Hyperdisk needs 4Gi": (objects) =>
    objects.flatMap((object) => {
      const claims = [
        ...(object.kind === "PersistentVolumeClaim" ? [object] : []),
        ...(at<unknown[]>(object, "spec.volumeClaimTemplates") ?? []),
        ...(podsOf([object])[0]?.spec?.volumes ?? []).flatMap(({ ephemeral }) => ephemeral?.volumeClaimTemplate ?? []),
      ];
      const sizes = claims.map((claim) => at<V1PersistentVolumeClaimSpec>(claim, "spec")?.resources?.requests?.storage);
      return sizes.some((size) => amountOf(size) < amountOf("4Gi")) ? [object.metadata.name] : [];
    }),
  // GKE Autopilot enforces this rule with the constraint `autogke-pod-limit-constraints`.
  "Autopilot needs 500m for required anti-affinity": ofPods(({ spec }) => {
    if (!spec?.affinity?.podAntiAffinity?.requiredDuringSchedulingIgnoredDuringExecution) return false;
    return (
      spec.containers.reduce((sum, { resources }) => sum + amountOf(resources?.requests?.cpu), 0n) < amountOf("500m")
    );
  }),
  // The next four rules come from AKS's Deployment Safeguards.
  "AKS needs unique selectors": (objects) => {
    const services = objects.filter(({ kind }) => kind === "Service");
    const groups = Map.groupBy(services, (service) => canonicalJson(at(service, "spec.selector")));
    return [...groups.values()].flatMap((same) => same.slice(1).map(({ metadata }) => metadata.name));
  },
  "AKS needs both probes": ofPods(({ spec }) =>
    spec?.containers.some((one) => !one.readinessProbe || !one.livenessProbe),
  ),
  "AKS needs a tag other than latest": ofPods(({ spec }) =>
    spec?.containers.some(({ image = "" }) => !/:(?!latest$)[^/]+$/.test(image)),
  ),
  "AKS needs replicas to be spread": (objects) =>
    ofPods(({ spec }) => !spec?.affinity?.podAntiAffinity && !spec?.topologySpreadConstraints)(
      objects.filter((object) => (at<number>(object, "spec.replicas") ?? 1) > 1),
    ),
  // The next two rules come from the Istio documentation page "Ambient and Kubernetes NetworkPolicy".
  "Istio probes from a link-local address": ofPods((pod, objects) => {
    const rules = ingressOf(pod, objects)?.filter(
      ({ from }) => !from || from.some(({ ipBlock }) => ipBlock?.cidr === "169.254.7.127/32"),
    );
    return rules && probedPortsOf(pod).some((port) => !rules.some((rule) => opens(rule, port)));
  }),
  "Istio tunnels to port 15008": ofPods((pod, objects) =>
    ingressOf(pod, objects)?.some((rule) => (rule.from !== undefined || opens(rule, 6379)) && !opens(rule, 15_008)),
  ),
  // This rule mirrors `HasBlockingLocalStorage` in the Cluster Autoscaler's package utils/drain.
  "the autoscaler needs evictable volumes": ofPods(({ metadata, spec }) => {
    const listed = metadata?.annotations?.["cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"]?.split(",");
    return spec?.volumes?.some(({ name, emptyDir, hostPath }) => (emptyDir ?? hostPath) && !listed?.includes(name));
  }),
};

/** Checks all rules, and returns each violation as `rule: object name`. */
export function listViolations(objects: Objects): string[] {
  return Object.entries(RULES).flatMap(([rule, check]) => check(objects).map((name) => `${rule}: ${name}`));
}
