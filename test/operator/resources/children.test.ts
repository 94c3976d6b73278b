import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { stringify } from "yaml";
import { clusterSpec } from "../../../operator/api/v1alpha1/pika-cluster.ts";
import { clusterChildren } from "../../../operator/resources/children.ts";
import type { ClusterBlueprint } from "../../../operator/resources/cluster-blueprint.ts";
import { services } from "../../../operator/resources/network.ts";
import type { SetChoice } from "../../../operator/resources/stateful-sets.ts";

function blueprintOf(spec: object, over: Partial<ClusterBlueprint> = {}): ClusterBlueprint {
  return {
    namespace: "team",
    name: "demo",
    spec: clusterSpec.parse({ nodes: {}, ...spec }),
    clusterId: "0123456789abcdef0123456789abcdef",
    isBootstrapped: true,
    version: "0.9.0",
    image: "localhost/pika:0.9.0",
    etcdImage: "localhost/etcd:test",
    clusterDomain: "cluster.local",
    etcdCas: ["a1"],
    hasEtcdCertificate: true,
    nodeFlags: {},
    ...over,
  };
}

function childrenOf(
  blueprint: ClusterBlueprint,
  nodes: ReadonlyMap<string, SetChoice> = new Map([["", { replicas: 3 }]]),
) {
  return clusterChildren(blueprint, {
    secrets: { cluster: { value: "YQ==" }, admin: { value: "Yg==" } },
    etcd: { replicas: 3 },
    manager: { replicas: 3 },
    nodes,
    memberCounts: { etcd: 3, manager: 3, node: 3 },
    mayLoseNode: true,
  });
}

function render(children: ReturnType<typeof childrenOf>): string {
  const documents = children.map(({ resource, object }) =>
    stringify({ kind: resource.kind, ...object }, { aliasDuplicateObjects: false }),
  );
  return documents.join("---\n");
}

const golden = (name: string) => join(import.meta.dirname, "golden", `${name}.yaml`);

/** Returns the input hash of each StatefulSet's pod template. */
function hashesOf(blueprint: ClusterBlueprint) {
  const sets = childrenOf(blueprint).filter(({ resource }) => resource.kind === "StatefulSet");
  return sets.map(({ object }) => {
    const { template } = object.spec as { template: { metadata: { annotations: Record<string, string> } } };
    return template.metadata.annotations["pika.io/input-hash"];
  });
}

describe("the objects of a cluster", () => {
  test("match the golden file for the quickstart", async () => {
    await expect(render(childrenOf(blueprintOf({})))).toMatchFileSnapshot(golden("quickstart"));
  });

  test("match the golden file with zones, a secured external etcd, a pod template and NetworkPolicies", async () => {
    const spec = {
      nodes: {
        zones: [{ name: "a" }, { name: "b" }],
        storage: { size: "1Gi", storageClassName: "fast" },
        podTemplate: { labels: { team: "x" }, resources: { requests: { cpu: "1" } }, env: [{ name: "A", value: "b" }] },
      },
      etcd: {
        external: { endpoints: ["https://e:2379"], tlsSecretRef: { name: "tls" }, authSecretRef: { name: "login" } },
      },
      service: { type: "LoadBalancer", externalTrafficPolicy: "Local", annotations: { a: "b" } },
      networkPolicy: { clients: [] },
    };
    const zones = new Map([
      ["a", { replicas: 2, isRestarting: true }],
      ["b", { replicas: 1, claimSize: "512Mi" }],
    ]);
    const children = childrenOf(blueprintOf(spec, { nodeFlags: { "cache-bytes": "64Mi" } }), zones);
    await expect(render(children)).toMatchFileSnapshot(golden("three-zones"));
  });

  test("nodes skip warming after SIGTERM if their termination grace period is too short for it", () => {
    const textAt = (terminationGracePeriodSeconds: number) =>
      render(childrenOf(blueprintOf({ nodes: { podTemplate: { terminationGracePeriodSeconds } } })));
    expect(textAt(29)).toMatch(/--stop-warming-seconds\s+- "0"/);
    expect(textAt(30)).not.toContain("stop-warming-seconds");
  });

  test("nodes run without protected mode", () => {
    expect(render(childrenOf(blueprintOf({})))).toMatch(/--protected-mode\s+- "false"/);
  });

  test("etcd members get no proxy variables, because their peer traffic would use the proxy", () => {
    const env = ["HTTPS_PROXY", "http_proxy", "no_proxy", "GOGC"].map((name) => ({ name, value: "1" }));
    const text = render(childrenOf(blueprintOf({ etcd: { managed: { podTemplate: { env } } } })));
    expect(text).toContain("GOGC");
    expect(text).not.toMatch(/https?_proxy/i);
  });

  test("a node pod has a preStop sleep of five seconds, unless its termination grace period is too short for that", () => {
    const lifecycle = (podTemplate: object) => {
      const text = render(childrenOf(blueprintOf({ nodes: { podTemplate } })));
      return [...text.matchAll(/sleep:\s+seconds: (\d+)/g)].map(([, seconds]) => seconds);
    };
    expect(lifecycle({})).toEqual(["5"]);
    // Kubernetes refuses a preStop sleep that is longer than the termination grace period.
    expect(lifecycle({ terminationGracePeriodSeconds: 3 })).toEqual([]);
  });

  test("nodes and managers listen on IPv6 too, unless the user names an address", () => {
    const hostsOf = (spec: object) => render(childrenOf(blueprintOf(spec))).match(/- --host\n +- .*/g) ?? [];
    expect(hostsOf({}).map((lines) => lines.slice(-2))).toEqual(['""', '""']);
    expect(hostsOf({ nodes: { podTemplate: { env: [{ name: "PIKA_HOST", value: "::" }] } } })).toHaveLength(1);
  });

  test("`omitsUserIds` removes runAsUser, runAsGroup and fsGroup from the pod templates without restarting pods", () => {
    const idsOf = (over: Partial<ClusterBlueprint>) =>
      render(childrenOf(blueprintOf({}, over))).match(/(runAsUser|runAsGroup|fsGroup): \d+/g) ?? [];
    expect(idsOf({})).toHaveLength(9);
    expect(idsOf({ omitsUserIds: true })).toEqual([]);
    expect(hashesOf(blueprintOf({}, { omitsUserIds: true }))).toEqual(hashesOf(blueprintOf({})));
  });

  test("every port of a Service declares its protocol, so that a mesh does not guess it from the name", () => {
    const ports = childrenOf(blueprintOf({}))
      .filter(({ resource }) => resource.kind === "Service")
      .flatMap(({ object }) => (object.spec as { ports: Record<string, unknown>[] }).ports)
      .map(({ name, port, appProtocol }) => `${name} ${port} ${appProtocol}`);
    expect(ports).toEqual([
      "redis 6379 tcp",
      ...["client 2379 https", "peer 2380 https", "http 2381 http"],
      ...["http 9230 https", "metrics 9231 http"],
      ...["redis 6379 tcp", "peer 9222 tls", "http 9223 http"],
    ]);
  });

  test("the hash that triggers a role's restart changes only with settings that the role's pods use", () => {
    const hashes = hashesOf(blueprintOf({}));
    expect(hashesOf(blueprintOf({ suspend: true, nodes: { replicas: 7 } }, { clusterDomain: "other" }))).toEqual(
      hashes,
    );
    expect(hashesOf(blueprintOf({}, { version: "0.8.0" }))).toEqual([
      hashes[0],
      expect.any(String),
      expect.any(String),
    ]);
    const [etcd, manager, node] = hashesOf(blueprintOf({}, { nodeFlags: { "cache-bytes": "64Mi" } }));
    expect([etcd, manager]).toEqual(hashes.slice(0, 2));
    expect(node).not.toBe(hashes[2]);
  });

  test("managers restart if the external etcd's user name changes, or its client certificate is added or removed", () => {
    const hashOf = (external: object, over: Partial<ClusterBlueprint> = {}) =>
      hashesOf(blueprintOf({ etcd: { external: { endpoints: ["https://etcd.example:2379"], ...external } } }, over))[0];
    const tls = { tlsSecretRef: { name: "etcd-tls" } };
    expect(hashOf(tls, { hasEtcdCertificate: false })).not.toBe(hashOf(tls));
    expect(hashOf({}, { hasEtcdCertificate: false })).toBe(hashOf({}));
    const login = { authSecretRef: { name: "etcd-login" } };
    expect(hashOf(login, { etcdUser: "YQ==" })).not.toBe(hashOf(login, { etcdUser: "Yg==" }));
    expect(hashesOf(blueprintOf({}, { hasEtcdCertificate: false }))).toEqual(hashesOf(blueprintOf({})));
  });
});

test.each([
  [undefined, []],
  ["PreferClose", ["PreferClose"]],
  ["PreferSameZone", ["PreferClose"]],
])(
  "`trafficDistribution` is set only on the client Service, in a form that Kubernetes 1.31 accepts: %s",
  (trafficDistribution, shown) => {
    const specs = services(blueprintOf({ service: { trafficDistribution } })).map(({ object }) =>
      JSON.stringify(object),
    );
    const valuesOf = (text = "") => [...text.matchAll(/"trafficDistribution":"(\w+)"/g)].map(([, value]) => value);
    expect([valuesOf(specs[0]), valuesOf(specs.slice(1).join())]).toEqual([shown, []]);
  },
);
