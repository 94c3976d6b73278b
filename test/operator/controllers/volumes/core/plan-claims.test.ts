import { describe, expect, test } from "vitest";
import type { ClusterObservation } from "../../../../../operator/controllers/core/cluster-observation.ts";
import {
  judgeClaims,
  planClaimRemovals,
  planClaims,
  planRelease,
} from "../../../../../operator/controllers/volumes/core/plan-claims.ts";
import {
  CLUSTER_ID,
  leads,
  memberReply,
  observe,
  readyPods,
} from "../../../../support/operator/cluster-observations.ts";

const OWN = { apiVersion: "pika.io/v1alpha1", kind: "PikaCluster", name: "demo", uid: "uid-1" };

const claim = (size: string, over: { phase?: string; ownerReferences?: object[]; id?: string } = {}) => ({
  metadata: {
    name: "data-demo-nodes-0",
    labels: { "app.kubernetes.io/component": "node" },
    annotations: { "pika.io/cluster-id": over.id ?? CLUSTER_ID },
    ...(over.ownerReferences ? { ownerReferences: over.ownerReferences } : {}),
  },
  spec: { resources: { requests: { storage: size } } },
  status: { phase: over.phase ?? "Bound", capacity: { storage: size } },
});

const nodes = (count: number) => new Map([["", count]]);

const plan = (claims: object[], spec: object = {}, nodeCount = 3) =>
  planClaims(observe(spec, { claims: claims as never }), CLUSTER_ID, {
    spread: nodes(nodeCount),
    leaving: new Map(),
  }).map(({ body }) => body);

test("a bound PVC is expanded to the size in the spec, and a pending or larger PVC is left unchanged", () => {
  const spec = { nodes: { storage: { size: "20Gi" } } };
  expect(plan([claim("10Gi")], spec)).toEqual([{ spec: { resources: { requests: { storage: "20Gi" } } } }]);
  expect(plan([claim("10Gi", { phase: "Pending" }), claim("30Gi"), claim("20480Mi")], spec)).toEqual([]);
  expect(plan([claim("10Gi", { id: "f".repeat(32) })], spec)).toEqual([]);
  const observation = (size: string) => observe(spec, { claims: [claim(size)] as never });
  const resizing = { kind: "Wait", reason: "ResizingVolumes" };
  expect(judgeClaims(observation("10Gi"), CLUSTER_ID, nodes(3))).toMatchObject(resizing);
  expect(judgeClaims(observation("20Gi"), CLUSTER_ID, nodes(3))).toEqual({ kind: "Complete" });
});

test("a removed node's retained volume is not expanded, and does not hold up a resize, until a node uses it again", () => {
  const spec = { nodes: { storage: { size: "20Gi" } } };
  const small = claim("10Gi");
  const kept = { ...small, metadata: { ...small.metadata, name: "data-demo-nodes-2" } };
  const observation = observe(spec, { claims: [kept] as never });
  expect(plan([kept], spec, 2)).toEqual([]);
  expect(judgeClaims(observation, CLUSTER_ID, nodes(2))).toEqual({ kind: "Complete" });
  expect(plan([kept], spec, 3)).toEqual([{ spec: { resources: { requests: { storage: "20Gi" } } } }]);
  expect(judgeClaims(observation, CLUSTER_ID, nodes(3))).toMatchObject({ reason: "ResizingVolumes" });
  const member = { ...small, metadata: { ...small.metadata, name: "data-demo-etcd-2", labels: {} } };
  expect(plan([member], { etcd: { managed: { storage: { size: "20Gi" } } } }, 2)).toHaveLength(1);
});

test("the PikaCluster owns its volumes only with deletionPolicy Delete, and other owners are kept", () => {
  const other = { ...OWN, uid: "uid-2" };
  expect(plan([claim("10Gi", { ownerReferences: [other] })], { deletionPolicy: "Delete" })).toEqual([
    { metadata: { ownerReferences: [other, OWN] } },
  ]);
  expect(plan([claim("10Gi", { ownerReferences: [other, OWN] })])).toEqual([
    { metadata: { ownerReferences: [other] } },
  ]);
  expect(plan([claim("10Gi", { ownerReferences: [OWN] })], { deletionPolicy: "Delete" })).toEqual([]);
});

test.each([
  ["Retain", { deletionPolicy: "Retain" }, 1],
  ["no deletionPolicy", {}, 1],
  ["Retain in an invalid spec", { deletionPolicy: "Retain", nodes: 7, shape: "round" }, 1],
  ["Delete in an invalid spec", { deletionPolicy: "Delete", nodes: 7 }, 0],
])(
  "the cluster's owner reference is removed from its PVCs unless `deletionPolicy` is Delete, even if the spec is invalid: %s",
  (_, spec, count) => {
    const { live } = observe();
    const other = { ...OWN, uid: "uid-2" };
    const claims = [
      claim("10Gi", { ownerReferences: [other, OWN], id: "" }),
      claim("10Gi", { ownerReferences: [other] }),
    ];
    const changes = planRelease({ ...live, spec }, claims as never).map(({ body }) => body);
    expect(changes).toEqual(Array(count).fill({ metadata: { ownerReferences: [other] } }));
  },
);

describe("the volumes of nodes that are being removed", () => {
  const DELETE = { nodes: { replicas: 2, storage: { onScaleIn: "Delete" } } };
  const RETAIN = { nodes: { replicas: 2 } };
  const marked = (id: string | undefined) => {
    const volume = claim("10Gi");
    const annotations = {
      ...volume.metadata.annotations,
      ...(id === undefined ? {} : { "pika.io/retiring-node": id }),
    };
    return { ...volume, metadata: { ...volume.metadata, name: "data-demo-nodes-2", annotations } };
  };
  const marks = (spec: object, volume: object, plan: { members: number; leaving?: string }) =>
    planClaims(observe(spec, { claims: [volume] as never }), CLUSTER_ID, {
      spread: nodes(plan.members),
      leaving: new Map(plan.leaving === undefined ? [] : [["data-demo-nodes-2", plan.leaving]]),
    }).map(({ body }) => body.metadata);
  const mark = (id: string | null) => [{ annotations: { "pika.io/retiring-node": id } }];

  test("are marked for deletion with the node's id, and are unmarked if the node stays or onScaleIn becomes Retain", () => {
    expect(marks(DELETE, marked(undefined), { members: 3, leaving: "x" })).toEqual(mark("x"));
    expect(marks(DELETE, marked("old"), { members: 3, leaving: "x" })).toEqual(mark("x"));
    expect(marks(DELETE, marked("x"), { members: 2, leaving: "x" })).toEqual([]);
    expect(marks(DELETE, marked("x"), { members: 2 })).toEqual([]);
    expect(marks(DELETE, marked("x"), { members: 3 })).toEqual(mark(null));
    expect(marks(RETAIN, marked("x"), { members: 2 })).toEqual(mark(null));
    expect(marks(DELETE, marked(undefined), { members: 2 })).toEqual([]);
  });

  const set = (replicas: number, over: { members?: number; observed?: number } = {}) => ({
    metadata: {
      name: "demo-nodes",
      generation: 7,
      labels: { "app.kubernetes.io/component": "node" },
      annotations: { "pika.io/members": String(over.members ?? replicas) },
    },
    spec: { replicas },
    status: { observedGeneration: over.observed ?? 7 },
  });
  const x = memberReply("demo-nodes-2", { id: "x" as never, state: "retired" });
  const gone = leads(2, { members: [memberReply("demo-nodes-0"), memberReply("demo-nodes-1"), x] });
  const right = { claims: [marked("x")], sets: [set(2)], pods: readyPods("node", 2), manager: gone };
  const removed = (spec: object, over: object = {}) =>
    planClaimRemovals(observe(spec, { ...right, ...over } as unknown as Partial<ClusterObservation>), CLUSTER_ID)
      .length;
  const members = (...more: readonly object[]) => ({ manager: { ...gone, nodes: [...gone.nodes, ...more] } });

  test("are deleted once the manager reports the node as retired and the node's pod is gone", () => {
    expect(removed(DELETE)).toBe(1);
  });

  test.each<[string, object, object]>([
    ["onScaleIn is Retain", RETAIN, {}],
    ["the cluster is suspended", { ...DELETE, suspend: true }, {}],
    ["the PVC is not marked for deletion", DELETE, { claims: [marked(undefined)] }],
    ["the PVC is marked with another node's id", DELETE, { claims: [marked("y")] }],
    [
      "the PVC belongs to another cluster",
      DELETE,
      {
        claims: [
          {
            ...marked("x"),
            metadata: {
              ...marked("x").metadata,
              annotations: { "pika.io/cluster-id": "f".repeat(32), "pika.io/retiring-node": "x" },
            },
          },
        ],
      },
    ],
    [
      "the PVC is already terminating",
      DELETE,
      {
        claims: [{ ...marked("x"), metadata: { ...marked("x").metadata, deletionTimestamp: "2026-01-01T00:00:00Z" } }],
      },
    ],
    ["the pod is still there", DELETE, { pods: readyPods("node", 3) }],
    ["no manager leads", DELETE, { manager: { kind: "Unavailable", message: "" } }],
    [
      "the manager belongs to another cluster",
      DELETE,
      { manager: { ...gone, cluster: { ...gone.cluster, clusterId: "f" } } },
    ],
    ["the node is only draining", DELETE, { manager: leads(2, { members: [{ ...x, state: "draining" }] }) }],
    ["the manager does not know the node", DELETE, { manager: leads(2, { members: [] }) }],
    [
      "the marked id belongs to a node with another name",
      DELETE,
      { manager: leads(2, { members: [{ ...x, name: "demo-nodes-1" }] }) },
    ],
    [
      "a new node has taken the removed node's name",
      DELETE,
      members(memberReply("demo-nodes-2", { id: "z" as never })),
    ],
    ["the StatefulSet still includes the node's ordinal", DELETE, { sets: [set(3)] }],
    ["the StatefulSet is manually scaled back out", DELETE, { sets: [set(3, { members: 2 })] }],
    ["a suspended StatefulSet still counts the node as a member", DELETE, { sets: [set(0, { members: 3 })] }],
    ["the StatefulSet controller has not observed the scale-in", DELETE, { sets: [set(2, { observed: 6 })] }],
    ["the StatefulSet is missing", DELETE, { sets: [] }],
  ])("stay while %s", (_, spec, over) => {
    expect(removed(spec, over)).toBe(0);
  });
});
