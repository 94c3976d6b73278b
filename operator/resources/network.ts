/**
 * Builds a cluster's Services, NetworkPolicies, ServiceAccounts and PodDisruptionBudgets.
 * The headless Services publish unready pods too, because the processes must find each other before they can become ready.
 */

import {
  type Component,
  labelsOf,
  NODE_POOL,
  nameOf,
  PORTS,
  RESTARTING_LABEL,
  type Role,
  selectorOf,
} from "./child-names.ts";
import { type ClusterBlueprint, childMetadata, etcdIsManaged, type PlannedChild } from "./cluster-blueprint.ts";
import { DISRUPTION_BUDGETS, NETWORK_POLICIES, SERVICE_ACCOUNTS, SERVICES } from "./kinds.ts";
import { MESH_TUNNEL_PORT } from "./platforms.ts";

type Fields = Readonly<Record<string, unknown>>;
/**
 * A Service port. Without `appProtocol`, a service mesh guesses the protocol from the name.
 * It would guess wrong for the managers' port named `http`, which uses TLS.
 */
type Port = readonly [name: string, port: number, appProtocol: "tcp" | "tls" | "http" | "https"];
type Ports = readonly Port[];

/**
 * The RESP port, with or without TLS. It is declared as `tcp` so that a mesh does not use its Redis proxy,
 * which lacks many commands.
 */
const CLIENT_PORT: Port = ["redis", PORTS.client, "tcp"];

const ROLE_PORTS: Readonly<Record<Role, Ports>> = {
  node: [CLIENT_PORT, ["peer", PORTS.peer, "tls"], ["http", PORTS.nodeHttp, "http"]],
  manager: [
    ["http", PORTS.manager, "https"],
    ["metrics", PORTS.managerHttp, "http"],
  ],
  etcd: [
    ["client", PORTS.etcdClient, "https"],
    ["peer", PORTS.etcdPeer, "https"],
    ["http", PORTS.etcdHttp, "http"],
  ],
};

/** The roles whose pods we run. */
function rolesOf(blueprint: ClusterBlueprint): readonly Role[] {
  return etcdIsManaged(blueprint) ? ["etcd", "manager", "node"] : ["manager", "node"];
}

/** The Service for clients, and a headless Service for each role. */
export function services(blueprint: ClusterBlueprint): PlannedChild[] {
  return [clientService(blueprint), ...rolesOf(blueprint).map((role) => headlessService(blueprint, role))];
}

function clientService(blueprint: ClusterBlueprint): PlannedChild {
  const { name, spec } = blueprint;
  const { type, annotations, externalTrafficPolicy, trafficDistribution } = spec.service;
  const metadata = childMetadata(blueprint, name, labelsOf(name));
  const targetPort = blueprint.isServiceExternal ? PORTS.external : PORTS.client;
  return {
    resource: SERVICES,
    object: {
      metadata: { ...metadata, ...(annotations ? { annotations: { ...annotations } } : {}) },
      spec: {
        type,
        // AKS Automatic refuses two Services with the same selector.
        // `NODE_POOL` makes this selector differ from the headless Service's.
        // All node pods have that label, so both Services still select the same pods.
        selector: { ...selectorOf(name, "node"), ...NODE_POOL },
        ports: servicePorts([CLIENT_PORT]).map((port) => ({ ...port, targetPort })),
        ...(externalTrafficPolicy && type !== "ClusterIP" ? { externalTrafficPolicy } : {}),
        // Always send PreferClose. PreferSameZone is a newer alias, which older API servers refuse.
        ...(trafficDistribution && { trafficDistribution: "PreferClose" }),
      },
    },
  };
}

function headlessService(blueprint: ClusterBlueprint, role: Role): PlannedChild {
  const { name } = blueprint;
  return {
    resource: SERVICES,
    object: {
      metadata: childMetadata(blueprint, nameOf(name, role), labelsOf(name, role)),
      spec: {
        type: "ClusterIP",
        clusterIP: "None",
        publishNotReadyAddresses: true,
        selector: selectorOf(name, role),
        ports: servicePorts(ROLE_PORTS[role]),
      },
    },
  };
}

function servicePorts(ports: Ports): Fields[] {
  return ports.map(([name, port, appProtocol]) => ({ name, port, targetPort: port, protocol: "TCP", appProtocol }));
}

/** A ServiceAccount for each role. The accounts have no permissions, and their tokens are not mounted. */
export function serviceAccounts(blueprint: ClusterBlueprint): PlannedChild[] {
  const { name } = blueprint;
  return rolesOf(blueprint).map((role) => ({
    resource: SERVICE_ACCOUNTS,
    object: {
      metadata: childMetadata(blueprint, nameOf(name, role), labelsOf(name, role)),
      automountServiceAccountToken: false,
    },
  }));
}

/**
 * Builds a PodDisruptionBudget for each role that has several pods. For a single pod, a budget would only block `kubectl drain`.
 * A budget allows one eviction at a time. Unhealthy pods may always be evicted.
 * @param mayLoseNode false if the loss of a node would make a slot unavailable. The nodes' budget is then 0.
 * @param mayBeOrphaned these roles get `minAvailable`. `maxUnavailable` would count their orphaned pods as spare ones.
 */
export function disruptionBudgets(
  blueprint: ClusterBlueprint,
  replicasOf: (role: Role) => number,
  { mayLoseNode, mayBeOrphaned = [] }: { readonly mayLoseNode: boolean; readonly mayBeOrphaned?: readonly Role[] },
): PlannedChild[] {
  return rolesOf(blueprint)
    .filter((role) => replicasOf(role) > 1)
    .map((role) =>
      disruptionBudget(blueprint, role, {
        replicas: replicasOf(role),
        isOpen: role !== "node" || mayLoseNode,
        mayBeOrphaned: mayBeOrphaned.includes(role),
      }),
    );
}

/** Builds one role's PodDisruptionBudget. An open budget allows one eviction, and a closed one allows none. */
export function disruptionBudget(
  blueprint: ClusterBlueprint,
  role: Role,
  choice: { readonly replicas: number; readonly isOpen: boolean; readonly mayBeOrphaned: boolean },
): PlannedChild {
  const { name, spec } = blueprint;
  const hasBatches = role === "node" && (spec.update.maxUnavailable ?? 1) > 1;
  const outsideBatch = hasBatches && { matchExpressions: [{ key: RESTARTING_LABEL, operator: "DoesNotExist" }] };
  const maxUnavailable = choice.isOpen ? 1 : 0;
  return {
    resource: DISRUPTION_BUDGETS,
    object: {
      metadata: childMetadata(blueprint, nameOf(name, role), labelsOf(name, role)),
      spec: {
        ...(choice.mayBeOrphaned ? { minAvailable: choice.replicas - maxUnavailable } : { maxUnavailable }),
        unhealthyPodEvictionPolicy: "AlwaysAllow",
        selector: { matchLabels: selectorOf(name, role), ...outsideBatch },
      },
    },
  };
}

/** The ingress NetworkPolicies of the cluster's pods. Egress is not restricted. */
export function networkPolicies(blueprint: ClusterBlueprint): PlannedChild[] {
  if (!blueprint.spec.networkPolicy.enabled) return [];
  return [...rolesOf(blueprint), ...peersOf(blueprint)].map((role) => ({
    resource: NETWORK_POLICIES,
    object: {
      metadata: childMetadata(blueprint, nameOf(blueprint.name, role), labelsOf(blueprint.name, role)),
      spec: {
        podSelector: { matchLabels: selectorOf(blueprint.name, role) },
        policyTypes: ["Ingress"],
        ingress: ingressOf(blueprint, role),
      },
    },
  }));
}

type Peer = "archiver" | "replicator";

/** The components besides nodes that use the managers' API and the nodes' peer port. */
function peersOf({ spec, hasStandbys }: ClusterBlueprint): readonly Peer[] {
  return [...(spec.backup ? ["archiver" as const] : []), ...(hasStandbys ? ["replicator" as const] : [])];
}

/** The operator's pods are recognized by their name label, in any namespace. */
const OPERATOR = {
  namespaceSelector: {},
  podSelector: { matchLabels: { "app.kubernetes.io/name": "pika-operator" } },
};

interface IngressRule {
  readonly ports: readonly Fields[];
  /** The sources that may connect. If absent, everybody may. */
  readonly from?: readonly unknown[];
}

function allow(port: number, from?: readonly unknown[]): IngressRule {
  return { ports: [{ port, protocol: "TCP" }], ...(from === undefined ? {} : { from }) };
}

/** The ports for probes and metrics, which everybody may reach. */
const HTTP_PORTS: Readonly<Record<Role | Peer, number>> = {
  node: PORTS.nodeHttp,
  manager: PORTS.managerHttp,
  etcd: PORTS.etcdHttp,
  archiver: PORTS.archiverHttp,
  replicator: PORTS.archiverHttp,
};

function ingressOf(blueprint: ClusterBlueprint, role: Role | Peer): IngressRule[] {
  // Istio's ambient mode needs its tunnel port in each rule, except in the rule that opens the HTTP port to everybody.
  // The tunnel reaches every port of a pod, so opening it to everybody would bypass `networkPolicy.clients`.
  const tunnel = allow(MESH_TUNNEL_PORT).ports;
  const rules = trafficRulesOf(blueprint, role).map((rule) => ({ ...rule, ports: [...rule.ports, ...tunnel] }));
  return [...rules, allow(HTTP_PORTS[role])];
}

/** The rules for clients, and for the connections between the cluster's processes. */
function trafficRulesOf(blueprint: ClusterBlueprint, role: Role | Peer): IngressRule[] {
  const { name, spec } = blueprint;
  const pods = (from: Component): Fields => ({ podSelector: { matchLabels: selectorOf(name, from) } });
  const peers = peersOf(blueprint).map(pods);
  switch (role) {
    case "node": {
      const named = spec.networkPolicy.clients;
      const clients = named && blueprint.hasRestores ? [...named, pods("restore")] : named;
      const mayConnect = clients?.length === 0 ? [] : [allow(PORTS.client, clients)];
      const external = spec.service.announce && named?.length !== 0 ? [allow(PORTS.external, named)] : [];
      // Managers send liveness probes to the nodes' HTTP port. That port is open to all, but in Istio's ambient mode the probes
      // arrive on the tunnel port. So managers need a rule here, to which `ingressOf` adds the tunnel port.
      const probes = allow(PORTS.nodeHttp, [pods("manager")]);
      return [...mayConnect, ...external, allow(PORTS.peer, [pods("node"), ...peers]), probes];
    }
    case "manager":
      return [allow(PORTS.manager, [pods("node"), pods("manager"), pods("etcd"), ...peers, OPERATOR])];
    case "etcd":
      return [allow(PORTS.etcdClient, [pods("manager"), pods("etcd")]), allow(PORTS.etcdPeer, [pods("etcd")])];
    case "archiver":
    case "replicator":
      return [];
  }
}
