/** Tests how `spec.service.announce` determines the Services, the addresses that are sent to the managers, and the status. */

import { describe, expect, test } from "vitest";
import type { ExternalAccess } from "../../../../../node/meta/topology/external-access.ts";
import { storedClusterSpec } from "../../../../../operator/api/v1alpha1/cluster/stored-spec.ts";
import { listCertifiedHosts } from "../../../../../operator/controllers/cluster/core/external-addresses.ts";
import { planCluster } from "../../../../../operator/controllers/cluster/core/plan-cluster.ts";
import type { ClusterObservation, Pod, Service } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { chooseBlocker } from "../../../../../operator/controllers/core/task.ts";
import { ClientCertificateReader } from "../../../../../operator/controllers/tls/client-certificate-reader.ts";
import { issuedCertificate } from "../../../../../operator/resources/certificates.ts";
import { TestCa } from "../../../../support/network/certificates.ts";
import {
  base64,
  hashPassword,
  leads,
  observe,
  readyPods,
  settings,
} from "../../../../support/operator/cluster-observations.ts";
import { clusterStatusOf } from "../../../../support/operator/reconciles.ts";

const BALANCED = { type: "LoadBalancer" };
const PORTED = { type: "NodePort" };
const PLACE = { namespace: "team", name: "demo", clusterDomain: "cluster.local" };
const ZONES = { zones: [{ name: "a" }, { name: "b" }], replicas: 2 };

function serviceOf(ordinal: number, type: string, ingress?: object): Service {
  const spec = { type, ports: [{ port: 6379, nodePort: 30_000 + ordinal }] };
  const status = { loadBalancer: ingress ? { ingress: [ingress] } : {} };
  return { metadata: { name: `demo-nodes-${ordinal}` }, spec, status };
}

const NODE_PORTS = [0, 1, 2].map((i) => serviceOf(i, "NodePort"));
const BALANCERS = [0, 1, 2].map((i) => serviceOf(i, "LoadBalancer", { ip: `203.0.113.${i}` }));
const OF_BALANCERS = Object.fromEntries(
  [0, 1, 2].map((i) => [`demo-nodes-${i}`, { host: `203.0.113.${i}`, port: 6379 }]),
);

function nodePods(count: number): Pod[] {
  return readyPods("node", count).map((pod, i) => ({
    ...pod,
    spec: { nodeName: `m${i}` },
    status: { ...pod.status, hostIP: `10.0.0.${i}` },
  }));
}

function managerWith(addresses?: ExternalAccess["addresses"], status: Parameters<typeof leads>[1] = {}) {
  const manager = leads(3, status);
  const spec = { nodes: 3, adminPasswordHashes: [], ...(addresses && { external: { port: 9224, addresses } }) };
  return { ...manager, cluster: { ...manager.cluster, spec } };
}

function reconcile(spec: object, over: Partial<ClusterObservation> = {}) {
  const observation = observe(spec, { pods: nodePods(3), manager: managerWith(), ...over });
  const fresh = { clusterId: "", clusterSecret: "", adminSecret: "" };
  const plan = planCluster({ observation, settings, fresh, hashPassword });
  const blocker = chooseBlocker(plan.outcomes);
  const status = clusterStatusOf({ observation, plan, settings, blocker });
  const ofKind = (kind: string) =>
    plan.children.filter(({ resource }) => resource.kind === kind).map(({ object }) => object);
  return {
    observation,
    plan,
    status,
    blocker,
    ofKind,
    addresses: plan.desired?.spec.external?.addresses,
    nodeServices: ofKind("Service").filter(({ metadata }) => metadata.labels?.["pika.io/node"]),
    condition: (type: string) => status.conditions?.find((condition) => condition.type === type),
  };
}

const announcing = (announce: object, more: object = {}) => ({ service: { announce }, ...more });

describe("Services", () => {
  test("each node has a Service that selects only its pod, ready or not", () => {
    const annotations = { dns: "{pod}.{namespace}.example.com", json: '{"n": "{ordinal}"}' };
    const passed = {
      externalTrafficPolicy: "Local",
      loadBalancerClass: "c",
      loadBalancerSourceRanges: ["192.0.2.0/24"],
    };
    const { nodeServices } = reconcile(announcing({ ...BALANCED, annotations, ...passed }));
    expect(nodeServices.map(({ metadata }) => metadata.name)).toEqual(["demo-nodes-0", "demo-nodes-1", "demo-nodes-2"]);
    expect(nodeServices[1]).toMatchObject({
      metadata: { annotations: { dns: "demo-nodes-1.team.example.com", json: '{"n": "1"}' } },
      spec: {
        ...BALANCED,
        ...passed,
        publishNotReadyAddresses: true,
        selector: { "statefulset.kubernetes.io/pod-name": "demo-nodes-1" },
        ports: [{ port: 6379, targetPort: 9224 }],
      },
    });
  });

  test("service.announce changes no StatefulSet, and a cluster without it gets no external port or address", () => {
    const [plain, announced] = [reconcile({}), reconcile(announcing(PORTED), { services: NODE_PORTS })];
    expect(announced.ofKind("StatefulSet")).toHaveLength(3);
    expect(announced.ofKind("StatefulSet")).toEqual(plain.ofKind("StatefulSet"));
    expect(JSON.stringify([plain.plan.children, plain.plan.desired, plain.status])).not.toMatch(
      /9224|external|Announce/,
    );
  });

  test("a leaving node keeps its Service while its pod exists, and a suspended cluster keeps the Services of all nodes", () => {
    expect(reconcile(announcing(PORTED), { pods: nodePods(4) }).nodeServices).toHaveLength(4);
    expect(reconcile(announcing(PORTED, { suspend: true }), { pods: [] }).nodeServices).toHaveLength(3);
  });

  test("a LoadBalancer Service switches to the external port only once all nodes listen on that port", () => {
    const targetOf = (type: string, over: Partial<ClusterObservation>) => {
      const [own] = reconcile({ service: { type, announce: BALANCED } }, over).ofKind("Service");
      return (own?.spec as { ports: [{ targetPort: number }] } | undefined)?.ports[0].targetPort;
    };
    const behind = managerWith(OF_BALANCERS, { behind: { config: ["demo-nodes-1"], credentials: [] } });
    const switched = { metadata: { name: "demo" }, spec: { ports: [{ port: 6379, targetPort: 9224 }] } };
    expect([
      targetOf("ClusterIP", { manager: managerWith(OF_BALANCERS), services: [switched] }),
      targetOf("LoadBalancer", { manager: managerWith({}) }),
      targetOf("LoadBalancer", { manager: behind }),
      targetOf("LoadBalancer", { manager: managerWith(OF_BALANCERS) }),
      targetOf("LoadBalancer", { manager: { kind: "Unavailable", message: "" }, services: [switched] }),
    ]).toEqual([6379, 6379, 6379, 9224, 9224]);
  });

  test.each([
    [undefined, [undefined], "Announced"],
    [[{ ipBlock: { cidr: "192.0.2.0/24" } }], [[{ ipBlock: { cidr: "192.0.2.0/24" } }]], "Announced"],
    [[{ podSelector: {} }], [[{ podSelector: {} }]], "BlockedByNetworkPolicy"],
    [[], [], "BlockedByNetworkPolicy"],
  ])("the external port admits only the clients in `networkPolicy.clients`: %j", (clients, admitted, reason) => {
    const over = { services: BALANCERS, manager: managerWith(OF_BALANCERS) };
    const { ofKind, condition } = reconcile(announcing(BALANCED, { networkPolicy: { clients } }), over);
    type Policy = { ingress: { ports: [{ port: number }]; from?: unknown }[] };
    const rules = ofKind("NetworkPolicy").flatMap(({ spec }) => (spec as Policy).ingress);
    expect(rules.filter(({ ports }) => ports[0].port === 9224).map(({ from }) => from)).toEqual(admitted);
    expect(condition("AddressesAnnounced")?.reason).toBe(reason);
  });
});

describe("a node's address", () => {
  const pending = [serviceOf(1, "LoadBalancer")];
  const reported = (host: string, port: number) => managerWith({ "demo-nodes-1": { host, port } });
  const machines = (addresses?: readonly string[]) => new Map([["m1", addresses]]);
  const old = { services: NODE_PORTS, manager: reported("old", 30_001) };
  const cases: [string, object, Partial<ClusterObservation>, string | undefined][] = [
    ["the load balancer's IP", BALANCED, { services: BALANCERS }, "203.0.113.1:6379"],
    [
      "the load balancer's host name if it has one",
      BALANCED,
      { services: [serviceOf(1, "LoadBalancer", { ip: "::1", hostname: "lb" })] },
      "lb:6379",
    ],
    [
      "built from hostTemplate if that is set",
      { ...BALANCED, hostTemplate: "r{ordinal}.{cluster}" },
      { services: BALANCERS },
      "r1.demo:6379",
    ],
    [
      "absent while the load balancer is pending",
      { ...BALANCED, hostTemplate: "{pod}" },
      { services: pending },
      undefined,
    ],
    [
      "removed when the load balancer is gone",
      BALANCED,
      { services: pending, manager: reported("203.0.113.1", 6379) },
      undefined,
    ],
    [
      "absent if the load balancer's host name is invalid",
      BALANCED,
      { services: [serviceOf(1, "LoadBalancer", { hostname: "a b" })] },
      undefined,
    ],
    ["the old NodePort address until a load balancer is ready", BALANCED, { ...old, services: pending }, "old:30001"],
    ["the new machine's IP after the pod has moved", PORTED, old, "10.0.0.1:30001"],
    [
      "the machine's ExternalIP if it has one",
      PORTED,
      { ...old, machineAddresses: machines(["::2", "1.2.3.4"]) },
      "1.2.3.4:30001",
    ],
    [
      "unchanged while the machine's Node cannot be read",
      PORTED,
      { ...old, machineAddresses: machines() },
      "old:30001",
    ],
    ["unchanged while the pod is being replaced", PORTED, { ...old, pods: [] }, "old:30001"],
    ["absent before the pod first runs", PORTED, { services: NODE_PORTS, pods: [] }, undefined],
    ["absent if the node has no Service", PORTED, { ...old, services: [] }, undefined],
    [
      "built from the machine's name if hostTemplate has {machine}",
      { ...PORTED, hostTemplate: "{machine}.lan" },
      old,
      "m1.lan:30001",
    ],
    [
      "unchanged while {machine} in hostTemplate cannot be resolved",
      { ...PORTED, hostTemplate: "{machine}.lan" },
      { ...old, pods: [] },
      "old:30001",
    ],
    [
      "the fixed host of a hostTemplate without placeholders, even without a pod",
      { ...PORTED, hostTemplate: "gate.lan" },
      { ...old, pods: [] },
      "gate.lan:30001",
    ],
  ];
  test.each(cases)("is %s", (_what, announce, over, expected) => {
    const { addresses } = reconcile(announcing(announce), over);
    expect(addresses).toBeDefined();
    const address = addresses?.["demo-nodes-1"];
    expect(address && `${address.host}:${address.port}`).toBe(expected);
  });

  test("is not sent to the managers if service.announce was removed", () => {
    const { desired } = reconcile({}, { manager: managerWith(OF_BALANCERS) }).plan;
    expect(desired?.spec).not.toHaveProperty("external");
  });
});

describe("the status", () => {
  test("names the nodes whose load balancer is pending, and omits them from externalAddresses", () => {
    const services = [BALANCERS[0] as Service, serviceOf(1, "LoadBalancer"), serviceOf(2, "LoadBalancer")];
    const manager = managerWith({ "demo-nodes-0": { host: "203.0.113.0", port: 6379 } });
    const { condition, status } = reconcile(announcing(BALANCED), { services, manager });
    expect(condition("AddressesAnnounced")).toMatchObject({
      status: "False",
      reason: "LoadBalancerPending",
      message: expect.stringContaining("for demo-nodes-1, demo-nodes-2: kubectl describe service demo-nodes-1"),
    });
    expect(status.externalAddresses).toEqual([{ node: "demo-nodes-0", host: "203.0.113.0", port: 6379 }]);
  });

  test("sets AccessAtRisk for exposed tables without a password, and keeps that condition during a manager outage", () => {
    const over = { services: BALANCERS, manager: managerWith(OF_BALANCERS) };
    expect(reconcile(announcing(BALANCED), { ...over, openTables: [] }).condition("AccessAtRisk")).toBeUndefined();
    const first = reconcile(announcing(BALANCED), { ...over, openTables: ["default"] });
    expect(first.condition("AccessAtRisk")?.message).toContain("without a password (default)");
    const live = { ...first.observation.live, status: first.status };
    const next = reconcile(announcing(BALANCED), { live, manager: { kind: "Unavailable", message: "" } });
    expect(next.status.externalAddresses).toHaveLength(3);
    for (const type of ["AccessAtRisk", "AddressesAnnounced"])
      expect(next.condition(type)).toEqual(first.condition(type));
  });
});

describe("validation of service.announce", () => {
  const template = (hostTemplate: string) => ({ ...BALANCED, hostTemplate });
  test.each([
    [{}, {}, /\.type is missing/],
    [template("{name}.example.com"), {}, /\.hostTemplate must be .*\{pod\}/],
    [template("{pod}.example.com:6379"), {}, /\.hostTemplate must be a host name without a port/],
    [template("{pod}..com"), {}, /\.hostTemplate gives demo-nodes-0\.\.com, which is no host name/],
    [template(`${"a".repeat(52)}{pod}`), {}, /\.hostTemplate .* no host name/],
    [template("redis.example.com"), { replicas: 1 }, /\.hostTemplate gives redis.example.com for several nodes/],
    [template("r{ordinal}.example.com"), ZONES, /\.hostTemplate gives r0.example.com for several nodes/],
    [template("{zone}.example.com"), ZONES, /\.hostTemplate gives a.example.com for several nodes/],
    [template("{pod}.{zone}.com"), {}, /\.hostTemplate has \{zone\}, but/],
    [template("{machine}.com"), {}, /\.hostTemplate has \{machine\}, but/],
    [{ ...PORTED, annotations: { a: "{machine}" } }, {}, /\.annotations: the value of a has/],
    [{ ...PORTED, loadBalancerClass: "c" }, {}, /\.loadBalancerClass needs the type LoadBalancer/],
  ])("refuses an invalid value with InvalidSpec: announce %j, nodes %j", (announce, nodes, message) => {
    const { blocker, plan } = reconcile(announcing(announce, { nodes }));
    expect(blocker).toMatchObject({ kind: "Fail", reason: "InvalidSpec", message: expect.stringMatching(message) });
    expect(blocker?.message).toMatch(/^spec\.service\.announce\./);
    expect(plan.children).toEqual([]);
  });

  test("accepts a hostTemplate that combines {zone} and {ordinal}", () => {
    const spec = announcing(template("{ordinal}.{zone}.com"), { nodes: ZONES });
    const { observation, nodeServices } = reconcile(spec, {
      pods: [],
      manager: managerWith(undefined, { members: [] }),
    });
    expect(nodeServices).toHaveLength(2);
    expect(listCertifiedHosts(observation)).toEqual(["0.a.com", "0.b.com"]);
  });

  test.each([
    [{ type: "Ingress" }, "spec.service.announce.type: "],
    [{ ...PORTED, hostTemplate: 5 }, "spec.service.announce.hostTemplate: "],
    [{ ...PORTED, mode: "x" }, 'spec.service.announce: Unrecognized key: "mode"'],
  ])(
    "refuses an invalid value that an earlier release stored, but still parses the rest of the spec: %j",
    (announce, words) => {
      const stored = announcing(announce, { nodes: { replicas: 5 } });
      const spec = storedClusterSpec.parse(stored);
      expect(spec.nodes.replicas).toBe(5);
      const { blocker } = reconcile({}, { spec, live: { ...observe().live, spec: stored } });
      expect(blocker).toMatchObject({ reason: "InvalidSpec", message: expect.stringContaining(words) });
    },
  );
});

describe("TLS", () => {
  test("the Certificate includes the host names from `hostTemplate` immediately, but IP addresses only once nodes announce them", () => {
    const specOf = (announce: object, over: Partial<ClusterObservation>) => {
      const hosts = listCertifiedHosts(reconcile(announcing(announce), over).observation);
      const issuerRef = { name: "ca", kind: "Issuer", group: "cert-manager.io" } as const;
      const { dnsNames, ipAddresses } = issuedCertificate(PLACE, { issuerRef }, hosts).spec as Record<string, string[]>;
      return [dnsNames?.filter((name) => name.endsWith(".com")), ipAddresses];
    };
    const down = { manager: { kind: "Unavailable", message: "" } } as const;
    const names = ["r0.com", "r1.com", "r2.com"];
    expect(specOf({ ...BALANCED, hostTemplate: "r{ordinal}.com" }, down)).toEqual([names, undefined]);
    expect(specOf({ ...BALANCED, hostTemplate: "{name}.com" }, down)).toEqual([[], undefined]);
    const own = { ...serviceOf(0, "LoadBalancer", { hostname: "seed.com" }), metadata: { name: "demo" } };
    const addresses = ["203.0.113.0", "203.0.113.1", "203.0.113.2"];
    expect(specOf(BALANCED, { services: [own], manager: managerWith(OF_BALANCERS) })).toEqual([
      ["seed.com"],
      addresses,
    ]);
  });

  test("CertificateAtRisk lists the announced hosts that the certificate does not cover", async () => {
    const authority = await TestCa.create("authority");
    const { cert, key } = await authority.identity("demo", { names: ["*.team.svc", "*.example.com"] });
    const secret = { metadata: {}, data: { "tls.crt": base64(cert), "tls.key": base64(key) } };
    const reader = new ClientCertificateReader();
    const uncertifiedHosts = reader.findUncovered(secret, ["a.example.com", "a.example.org", "203.0.113.1"]);
    const clientTls = { given: reader.read(secret, PLACE), kept: undefined };
    const spec = announcing(BALANCED, { tls: { mode: "Required", secretRef: { name: "cert" } } });
    const { condition } = reconcile(spec, { clientTls, uncertifiedHosts, nowMs: Date.now() });
    expect(condition("CertificateAtRisk")?.message).toMatch(
      /hosts a.example.org, 203.0.113.1: add them to Secret cert$/,
    );
  });
});
