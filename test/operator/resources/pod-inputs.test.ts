/**
 * Pins the pod input hashes of clusters that earlier releases created.
 * Never change these constants. If a hash changes, upgrading the operator restarts every pod of every such cluster.
 * If a test here fails, fix the change to the schema, its defaults or pod-inputs.ts.
 * A spec without a new field must hash as it did before that field existed.
 * Later releases add clusters with their new spec fields, and remove none.
 * The blueprint is not shared with other tests, so that nobody changes it for their sake.
 */

import { expect, test } from "vitest";
import { clusterSpec } from "../../../operator/api/v1alpha1/pika-cluster.ts";
import type { ClusterBlueprint } from "../../../operator/resources/cluster-blueprint.ts";
import { inputHash } from "../../../operator/resources/pod-inputs.ts";

interface Yesterday {
  readonly what: string;
  /** The spec as a user wrote it, without defaults. */
  readonly spec: object;
  readonly over?: Partial<ClusterBlueprint>;
  readonly hashes: { readonly etcd: string; readonly manager: string; readonly node: string };
}

const POD_TEMPLATE = {
  labels: { team: "x" },
  annotations: { note: "y" },
  resources: { requests: { cpu: "1", memory: "2Gi" }, limits: { memory: "2Gi" } },
  nodeSelector: { disk: "ssd" },
  tolerations: [{ key: "dedicated", operator: "Exists" }],
  priorityClassName: "high",
  imagePullSecrets: [{ name: "pull" }],
  terminationGracePeriodSeconds: 90,
  env: [{ name: "A", value: "b" }],
  volumes: [{ name: "scratch", emptyDir: {} }],
  sidecars: [{ name: "s", image: "side:1" }],
};

const EXTERNAL = { endpoints: ["https://etcd.example:2379"] };
const TLS = { tlsSecretRef: { name: "etcd-tls" } };

const CLUSTERS: readonly Yesterday[] = [
  {
    what: "the quickstart",
    spec: { nodes: {} },
    hashes: {
      etcd: "84ee192fb9f491c0ea5dd5a6e7c6f6068ff3d7ceba2e98f26e1aef020f89e615",
      manager: "e8c8fb713aae746c6a5b6b0a6ceb8ffccba10e3791c0c0b05c7201c68a78b6d4",
      node: "74b2a7605b780d1daa678b2bdb27e9ba75c1f299aeeb28a0e52f776498a855c1",
    },
  },
  {
    what: "settings that need no restart",
    spec: {
      nodes: {
        replicas: 7,
        zones: [{ name: "a" }],
        storage: { size: "20Gi", storageClassName: "fast", onScaleIn: "Delete" },
      },
      manager: { replicas: 5 },
      service: { type: "LoadBalancer" },
      networkPolicy: { clients: [] },
      update: { allowInterruption: false },
      placement: { maxConcurrentMoves: 4 },
      deletionPolicy: "Delete",
      suspend: true,
    },
    hashes: {
      etcd: "84ee192fb9f491c0ea5dd5a6e7c6f6068ff3d7ceba2e98f26e1aef020f89e615",
      manager: "e8c8fb713aae746c6a5b6b0a6ceb8ffccba10e3791c0c0b05c7201c68a78b6d4",
      node: "74b2a7605b780d1daa678b2bdb27e9ba75c1f299aeeb28a0e52f776498a855c1",
    },
  },
  {
    what: "defaults that are spelled out",
    spec: {
      nodes: { podTemplate: {}, config: {} },
      manager: { podTemplate: {} },
      etcd: { managed: { replicas: 3, storage: { size: "2Gi" }, image: "", podTemplate: {} } },
    },
    hashes: {
      etcd: "84ee192fb9f491c0ea5dd5a6e7c6f6068ff3d7ceba2e98f26e1aef020f89e615",
      manager: "e8c8fb713aae746c6a5b6b0a6ceb8ffccba10e3791c0c0b05c7201c68a78b6d4",
      node: "74b2a7605b780d1daa678b2bdb27e9ba75c1f299aeeb28a0e52f776498a855c1",
    },
  },
  {
    what: "empty sections of the spec",
    spec: { nodes: {}, manager: {}, etcd: { managed: {} } },
    hashes: {
      etcd: "84ee192fb9f491c0ea5dd5a6e7c6f6068ff3d7ceba2e98f26e1aef020f89e615",
      manager: "e8c8fb713aae746c6a5b6b0a6ceb8ffccba10e3791c0c0b05c7201c68a78b6d4",
      node: "74b2a7605b780d1daa678b2bdb27e9ba75c1f299aeeb28a0e52f776498a855c1",
    },
  },
  {
    what: "another version, image and options of nodes",
    spec: { nodes: { config: { cacheBytes: "64Mi", maxClients: 5 } } },
    over: { version: "0.2.0", image: "localhost/pika@sha256:00", nodeFlags: { "cache-bytes": "64Mi" } },
    hashes: {
      etcd: "84ee192fb9f491c0ea5dd5a6e7c6f6068ff3d7ceba2e98f26e1aef020f89e615",
      manager: "e357c1ab997d0a9ad96ebd17528ac470f862b1802616336a205ddedc58d801e9",
      node: "98dca87b2df21020b40ff285907bfbc2868bb01737a9b73185f29965a24e1cd6",
    },
  },
  {
    what: "pod templates, and a managed etcd with a custom size, a custom image and two CAs",
    spec: {
      nodes: { podTemplate: POD_TEMPLATE },
      manager: { podTemplate: POD_TEMPLATE },
      etcd: { managed: { replicas: 5, storage: { size: "4Gi" }, image: "etcd:x", podTemplate: POD_TEMPLATE } },
    },
    over: { etcdImage: "etcd:x", etcdCas: ["a1", "a2"] },
    hashes: {
      etcd: "759bf32e6c0c698cd13b255317a4c33b800c02015c4229bef6226cb0c8da454a",
      manager: "3b2e8d28e226c54649d5041cf3a56951747bce3e3f132fc84ef17e80d6329ca1",
      node: "3c91506cddccde4c13546ee9405ed5b51c90c179bd088d55dc5d7ee84be4c655",
    },
  },
  {
    what: "an external etcd without TLS",
    spec: { nodes: {}, etcd: { external: EXTERNAL } },
    hashes: {
      etcd: "84ee192fb9f491c0ea5dd5a6e7c6f6068ff3d7ceba2e98f26e1aef020f89e615",
      manager: "5807ef6353a58414a49fe47a1f65623b98a5176cf559adbd75d461c590995160",
      node: "74b2a7605b780d1daa678b2bdb27e9ba75c1f299aeeb28a0e52f776498a855c1",
    },
  },
  {
    what: "an external etcd with a prefix, a user, and TLS without a client certificate",
    spec: { nodes: {}, etcd: { external: { ...EXTERNAL, ...TLS, prefix: "/x", authSecretRef: { name: "login" } } } },
    over: { hasEtcdCertificate: false, etcdUser: "cGlrYQ==" },
    hashes: {
      etcd: "84ee192fb9f491c0ea5dd5a6e7c6f6068ff3d7ceba2e98f26e1aef020f89e615",
      manager: "d9dfba2bafc2b95199d6d3d10d421da34dc645924fddd49012f4263e7166838a",
      node: "74b2a7605b780d1daa678b2bdb27e9ba75c1f299aeeb28a0e52f776498a855c1",
    },
  },
  {
    what: "an external etcd with a client certificate",
    spec: { nodes: {}, etcd: { external: { ...EXTERNAL, ...TLS } } },
    hashes: {
      etcd: "84ee192fb9f491c0ea5dd5a6e7c6f6068ff3d7ceba2e98f26e1aef020f89e615",
      manager: "996e3f493a9417a3f268337e1894f2e9f2d4e9dbb1cb9792c0a12a4a8c01e1f3",
      node: "74b2a7605b780d1daa678b2bdb27e9ba75c1f299aeeb28a0e52f776498a855c1",
    },
  },
];

test.each(CLUSTERS)(
  "the hashes of the pods' settings are the same as in earlier releases, so an operator upgrade restarts no pod: $what",
  ({ spec, over = {}, hashes }) => {
    const blueprint: ClusterBlueprint = {
      namespace: "team",
      name: "demo",
      spec: clusterSpec.parse(spec),
      clusterId: "0123456789abcdef0123456789abcdef",
      isBootstrapped: true,
      version: "0.1.0",
      image: "localhost/pika:0.1.0",
      etcdImage: "localhost/etcd:test",
      clusterDomain: "cluster.local",
      etcdCas: ["a1"],
      hasEtcdCertificate: true,
      nodeFlags: {},
      ...over,
    };
    const now = Object.fromEntries(
      (["etcd", "manager", "node"] as const).map((role) => [role, inputHash(blueprint, role)]),
    );
    expect(now).toEqual(hashes);
  },
);
