/** Tests retained volumes that do not match the spec. plan-cluster.test.ts tests which cluster a volume belongs to. */

import { expect, test } from "vitest";
import { identify } from "../../../../../operator/controllers/cluster/core/identity.ts";
import type { Claim, ClusterObservation } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { observe } from "../../../../support/operator/cluster-observations.ts";

const OLD = "a".repeat(32);

const claim = (
  component: "node" | "etcd",
  name: string,
  annotations: Readonly<Record<string, string>> = {},
): Claim => ({
  metadata: {
    name: `data-demo-${name}`,
    creationTimestamp: "2025-01-01T00:00:00Z",
    labels: { "app.kubernetes.io/component": component },
    annotations: { "pika.io/cluster-id": OLD, ...annotations },
  },
  spec: { storageClassName: "slow" },
});

/** Calls `identify` for a PikaCluster that has no cluster id yet, and that finds the given volume claims. */
function identifyAgain(spec: object, claims: readonly Claim[]) {
  const { live, ...rest } = observe(spec, { claims });
  const observation: ClusterObservation = { ...rest, live: { ...live, status: {} } };
  return identify(observation, "f".repeat(32));
}

const inZone = (zone: string): Claim => {
  const { metadata, ...rest } = claim("node", `nodes-of-${zone}-0`);
  return { ...rest, metadata: { ...metadata, labels: { ...metadata.labels, "pika.io/zone": zone } } };
};
const zones = (...names: string[]) => ({ nodes: { zones: names.map((name) => ({ name })) } });
const etcd = (replicas: number, storage: object = {}) => ({ etcd: { managed: { replicas, storage } } });
const ofClass = (storageClassName: string) => ({ nodes: { storage: { storageClassName } } });
/** Returns the retained volume claims of a cluster with one node and `count` etcd members. */
const kept = (count: number) => [
  claim("node", "nodes-0"),
  ...Array.from({ length: count }, (_, i) => claim("etcd", `etcd-${i}`, { "pika.io/members": String(count) })),
];

test.each<[string, object, readonly Claim[], RegExp]>([
  ["fewer etcd members", etcd(1), kept(3), /data-demo-etcd-0 belongs to an etcd of 3 members, .* is 1: .* with 3$/],
  ["more etcd members", {}, kept(1), /data-demo-etcd-0 belongs to an etcd of 1 member, .* is 3: .* with 1$/],
  [
    "zones were added",
    zones("a"),
    kept(3),
    /data-demo-nodes-0 has no zone, but spec.nodes.zones is not empty: .* with none$/,
  ],
  [
    "zones were removed",
    {},
    [inZone("a")],
    /data-demo-nodes-of-a-0 has zone "a", but spec.nodes.zones is empty: .* its zones$/,
  ],
  [
    "another StorageClass for nodes",
    ofClass("fast"),
    kept(3),
    /data-demo-nodes-0 has StorageClass "slow", .* is "fast": /,
  ],
  [
    "another StorageClass for etcd",
    etcd(3, { storageClassName: "fast" }),
    kept(3),
    /data-demo-etcd-0 has StorageClass "slow"/,
  ],
])(
  "a recreated cluster reports AdoptionMismatch if its spec does not match the retained volumes: %s",
  (_, spec, claims, message) => {
    expect(identifyAgain(spec, claims)).toEqual({
      clusterId: undefined,
      result: { kind: "Wait", reason: "AdoptionMismatch", message: expect.stringMatching(message) },
    });
  },
);

test.each<[string, object, readonly Claim[]]>([
  ["the same etcd member count, with one volume lost", etcd(3), kept(3).slice(0, -1)],
  ["a different zone", zones("b"), [inZone("a")]],
  ["the volumes' own StorageClass", ofClass("slow"), kept(3)],
  ["a switch to an external etcd", { etcd: { external: { endpoints: ["https://etcd.example:2379"] } } }, kept(5)],
])("a cluster that is recreated on its retained volumes keeps its id: %s", (_, spec, claims) => {
  expect(identifyAgain(spec, claims)).toEqual({ clusterId: OLD, result: { kind: "Complete" } });
});
