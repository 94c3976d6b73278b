/**
 * Computes the addresses that nodes announce to external clients (docs/operations/external-access.md).
 * It decides which nodes get their own Service, and derives each node's address from its Service and pod. Pure and stateless.
 */

import { isSameData } from "../../../../node/base/plain-data.ts";
import { hostSchema } from "../../../../node/meta/schemas.ts";
import type { ClientAddress, ExternalAccess } from "../../../../node/meta/topology/external-access.ts";
import {
  expandTemplate,
  findAnnounceFault,
  isHostName,
  type TemplateValues,
} from "../../../api/v1alpha1/cluster/announce.ts";
import { findStoredAnnounceFault } from "../../../api/v1alpha1/cluster/stored-spec.ts";
import { PORTS } from "../../../resources/child-names.ts";
import { templateValuesOf } from "../../../resources/node-services.ts";
import { growSpread, type NodePlace, type NodeSpread } from "../../../resources/node-spread.ts";
import type { ClusterObservation, Pod, Service } from "../../core/cluster-observation.ts";
import { wantedNodeCount } from "../../pods/core/node-count.ts";
import { placeOf, podNameOf } from "../../pods/core/node-places.ts";
import { podsOf } from "../../pods/core/node-sets.ts";
import { currentSpread } from "../../pods/core/plan-spread.ts";

/** A node's external address, or the reason why the node has none yet. */
export type Resolution =
  | { readonly pod: string; readonly address: ClientAddress }
  | { readonly pod: string; readonly address?: undefined; readonly awaits: "service" | "load balancer" | "machine" };

/** The nodes that have their own Service. A node that is being removed keeps its Service until its pod is gone. */
export function listAnnounced(observation: ClusterObservation, spread: NodeSpread): NodePlace[] {
  if (!observation.spec.service.announce) return [];
  const running = podsOf(observation, "node").flatMap(
    ({ metadata }) => placeOf(observation, metadata.name ?? "") ?? [],
  );
  return [...placesIn(spread), ...running.filter(({ zone, ordinal }) => ordinal >= (spread.get(zone) ?? 0))];
}

function placesIn(spread: NodeSpread): NodePlace[] {
  return [...spread].flatMap(([zone, count]) => Array.from({ length: count }, (_, ordinal) => ({ zone, ordinal })));
}

function valuesOf({ live }: Pick<ClusterObservation, "live">, place: NodePlace): TemplateValues {
  return templateValuesOf({ namespace: live.metadata.namespace ?? "", name: live.metadata.name ?? "" }, place);
}

/**
 * Returns the error in `spec.service.announce`, if any.
 * Its address templates are tried for at least two nodes per zone, so that a template that works only for one node is refused
 * now, and not at a later scale-out.
 */
export function findSpecFault(observation: Pick<ClusterObservation, "live" | "spec">): string | undefined {
  const { live, spec } = observation;
  if (!spec.service.announce) return undefined;
  const zones = spec.nodes.zones.map(({ name }) => name);
  const { replicas, maxReplicas = replicas } = spec.nodes;
  const spread = growSpread(new Map(), zones, Math.max(replicas, maxReplicas, 2 * Math.max(1, zones.length)));
  const nodes = placesIn(spread).map((place) => valuesOf(observation, place));
  return findStoredAnnounceFault(live.spec) ?? findAnnounceFault(spec.service.announce, nodes);
}

/** The external addresses that the managers have stored, by pod name. While no manager leads, they come from the status. */
export function announcedAddresses({ live, manager }: ClusterObservation): ReadonlyMap<string, ClientAddress> {
  if (manager.kind === "Leads") return new Map(Object.entries(manager.cluster.spec?.external?.addresses ?? {}));
  return new Map(live.status?.externalAddresses?.map(({ node, host, port }) => [node, { host, port }]));
}

export function resolveAddresses(observation: ClusterObservation, spread: NodeSpread): Resolution[] {
  const byName = <T extends Pod | Service>(objects: readonly T[] = []) =>
    new Map(objects.map((object) => [object.metadata.name, object]));
  const [services, pods] = [byName(observation.services), byName(podsOf(observation, "node"))];
  const announced = announcedAddresses(observation);
  return listAnnounced(observation, spread).map((place) => {
    const name = podNameOf(observation, place);
    const found = { service: services.get(name), pod: pods.get(name), before: announced.get(name) };
    return resolveAddress(observation, valuesOf(observation, place), found);
  });
}

interface Found {
  readonly service: Service | undefined;
  readonly pod: Pod | undefined;
  readonly before: ClientAddress | undefined;
}

function resolveAddress(observation: ClusterObservation, values: TemplateValues, found: Found): Resolution {
  const { type, hostTemplate } = observation.spec.service.announce ?? {};
  const { service, before } = found;
  const { pod } = values;
  if (!service || service.metadata.deletionTimestamp !== undefined) return { pod, awaits: "service" };
  const nodePort = service.spec?.ports?.find(({ port }) => port === PORTS.client)?.nodePort;
  // Keep the node's previous NodePort address as a fallback. It still works while the pod is replaced, and while the Service
  // waits for a load balancer.
  const kept = before !== undefined && before.port === nodePort ? { pod, address: before } : undefined;
  if (type === "LoadBalancer") {
    const [ingress] = ingressHostsOf(service);
    if (ingress === undefined) return kept ?? { pod, awaits: "load balancer" };
    return {
      pod,
      address: { host: hostTemplate ? expandTemplate(hostTemplate, values) : ingress, port: PORTS.client },
    };
  }
  if (nodePort === undefined) return { pod, awaits: "service" };
  const machine = found.pod?.spec?.nodeName;
  const host = hostTemplate
    ? expandTemplate(hostTemplate, { ...values, machine })
    : machineAddressOf(observation, found.pod, kept !== undefined);
  if (!isUsable(host)) return kept ?? { pod, awaits: "machine" };
  return { pod, address: { host, port: nodePort } };
}

/**
 * Returns the external IP of the pod's machine, or the pod's host IP if the machine has none.
 * @param hasAddress whether the Pika node already announces an external address.
 * If it does, and the Kubernetes Node cannot be read now, the result is undefined, so that the caller keeps that address.
 */
function machineAddressOf(
  { machineAddresses }: ClusterObservation,
  pod: Pod | undefined,
  hasAddress: boolean,
): string | undefined {
  const hostIP = pod?.status?.hostIP;
  if (hostIP === undefined) return undefined;
  const machine = pod?.spec?.nodeName;
  const external = machineAddresses && machine !== undefined ? machineAddresses.get(machine) : [];
  if (external === undefined && hasAddress) return undefined;
  // Match the IP family of the pod's hostIP. That is the Kubernetes cluster's primary family, which the Service also uses.
  return external?.find((address) => address.includes(":") === hostIP.includes(":")) ?? hostIP;
}

function ingressHostsOf({ spec, status }: Service): string[] {
  const entries = spec?.type === "LoadBalancer" ? (status?.loadBalancer?.ingress ?? []) : [];
  return entries.map(({ hostname, ip }) => hostname || ip).filter(isUsable);
}

/** Whether the managers accept `host`. Invalid hosts must be dropped, because one would make the managers refuse the whole spec. */
function isUsable(host: string | undefined): host is string {
  return hostSchema.safeParse(host).success;
}

/** Returns the external addresses to send to the managers, or undefined without `spec.service.announce`. */
export function planExternalAccess(observation: ClusterObservation, spread: NodeSpread): ExternalAccess | undefined {
  if (!observation.spec.service.announce) return undefined;
  const entries = resolveAddresses(observation, spread).flatMap(({ pod, address }) =>
    address ? [[pod, address]] : [],
  );
  return { port: PORTS.external, addresses: Object.fromEntries(entries) };
}

/** Whether every node has applied the external port and addresses in `access`. */
export function isApplied({ manager }: ClusterObservation, access: ExternalAccess | undefined): boolean {
  return (
    manager.kind === "Leads" &&
    isSameData(manager.cluster.spec?.external, access) &&
    (manager.status.behind?.config.length ?? 0) === 0
  );
}

/**
 * Whether the cluster's main Service targets the nodes' external port.
 * A Service that is reachable from outside switches to that port once all nodes listen on it and have an address to announce.
 */
export function isServiceExternal(observation: ClusterObservation): boolean {
  const { spec, manager } = observation;
  if (!spec.service.announce || spec.service.type === "ClusterIP") return false;
  if (ownService(observation)?.spec?.ports?.some(({ targetPort }) => targetPort === PORTS.external)) return true;
  const access = manager.kind === "Leads" ? manager.cluster.spec?.external : undefined;
  return Object.keys(access?.addresses ?? {}).length > 0 && isApplied(observation, access);
}

function ownService({ live, services }: ClusterObservation): Service | undefined {
  return services?.find(({ metadata }) => metadata.name === live.metadata.name);
}

/**
 * Lists the external hosts that the nodes' certificate must cover.
 * Host names from a template are listed even before their Services exist.
 */
export function listCertifiedHosts(observation: ClusterObservation): string[] {
  const { spec } = observation;
  const { announce } = spec.service;
  const { extraHosts = [] } = spec.tls;
  if (!announce) return [...new Set(extraHosts)].sort();
  const zones = spec.nodes.zones.map(({ name }) => name);
  const template = findSpecFault(observation) === undefined ? announce.hostTemplate : undefined;
  const places = template ? placesIn(growSpread(currentSpread(observation), zones, wantedNodeCount(observation))) : [];
  const expected = places.map((place) => expandTemplate(template ?? "", valuesOf(observation, place)));
  const service = ownService(observation);
  const announced = [...announcedAddresses(observation).values()].map(({ host }) => host);
  const ingress = service ? ingressHostsOf(service) : [];
  return [...new Set([...expected.filter(isHostName), ...announced, ...ingress, ...extraHosts])].sort();
}

/**
 * Lists the external addresses of the cluster's main Service: the names and IPs of its load balancer.
 * A node port is open on every machine, but only the machines of the nodes' pods are known.
 */
export function listServiceHosts(observation: ClusterObservation): string[] {
  const { spec, machineAddresses } = observation;
  if (spec.service.type === "ClusterIP") return [];
  const ingress = ownService(observation)?.status?.loadBalancer?.ingress ?? [];
  const pods = spec.service.type === "NodePort" ? podsOf(observation, "node") : [];
  return [
    ...ingress.flatMap(({ hostname, ip }) => [hostname, ip]),
    ...pods.flatMap((pod) => [pod.status?.hostIP, ...(machineAddresses?.get(pod.spec?.nodeName ?? "") ?? [])]),
  ].filter(isUsable);
}
