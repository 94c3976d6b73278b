import fc from "fast-check";
import { expect, test } from "vitest";
import { identify } from "../../../../../operator/controllers/cluster/core/identity.ts";
import type { Claim } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { CLUSTER_ID, NOW_MS } from "../../../../support/operator/cluster-observations.ts";
import { MISSING_CLASS, VolumeWorld } from "../../../../support/operator/volume-world.ts";
import { budget } from "../../../../support/random-budget.ts";

const request = (storageClassName: string, size: string) => ({
  storageClassName,
  size,
  replaceWith: { storageClassName, size },
});
const shapeOf = ({ spec }: Pick<Claim, "spec">) => `${spec?.storageClassName} ${spec?.resources?.requests?.storage}`;
const messageOf = (world: VolumeWorld) => world.settle().replacement?.condition?.message;

/** The class and size of each claim that a pod of the role uses. */
function shapesOf({ claims, pods }: VolumeWorld, role: "nodes" | "etcd"): string[] {
  return [...claims]
    .filter(([name]) => name.includes(role) && pods.has(name))
    .map(([, claim]) => shapeOf(claim))
    .sort();
}

function withdraw(world: VolumeWorld): void {
  const { nodes, etcd } = world.volumes;
  world.nodeStorage = { storageClassName: nodes?.storageClassName, size: nodes?.size };
  world.etcdStorage = { storageClassName: etcd?.storageClassName, size: etcd?.size };
}

function expectAtRest(world: VolumeWorld): void {
  expect(world.settle().replacement?.result).toEqual({ kind: "Complete" });
  const states = [...world.nodes.values()].map(({ state, isAlive }) => `${state} ${isAlive}`);
  expect(states).toEqual(Array(world.nodeCount).fill("active true"));
  expect([...world.pods.values()].map(({ status }) => status?.phase)).toEqual(
    Array(world.nodeCount + 4).fill("Running"),
  );
  expect([...world.claims.values()].filter(({ metadata }) => metadata.deletionTimestamp)).toEqual([]);
}

const worlds = fc.tuple(fc.integer({ min: 1, max: 4 }), fc.constantFrom<string[]>([], ["a", "b"]));
const luck = fc.noShrink(fc.noBias(fc.infiniteStream(fc.nat(9))));

test("each volume is replaced once and the StatefulSets keep their state, whichever writes are lost", () => {
  const property = fc.property(worlds, luck, (shape, dice) => {
    const world = new VolumeWorld(...shape);
    const stateOf = () => new Map([...world.sets].map(([name, { metadata }]) => [name, metadata.annotations]));
    // An operator of an earlier release has created these StatefulSets.
    for (const [name, set] of world.sets) {
      const { "pika.io/memory-limited": _, ...rest } = set.metadata.annotations ?? {};
      const annotations = { ...rest, "pika.io/restarts-since": "2025-01-01T00:00:00Z" };
      world.sets.set(name, { ...set, metadata: { ...set.metadata, annotations } });
    }
    const [state, members] = [stateOf(), [...world.claims.keys()].sort()];
    world.nodeStorage = { ...request("new", "5Gi"), maxSize: "50Gi" };
    world.etcdStorage = request("new", "2Gi");
    world.happens = () => dice.next().value < 7;
    for (let count = 0; count < 150; count++) world.step();
    expectAtRest(world);
    expect([world.replaced.toSorted(), [...world.claims.keys()].sort()]).toEqual([members, members]);
    expect(shapesOf(world, "nodes")).toEqual(Array(world.nodeCount).fill("new 5Gi"));
    expect(shapesOf(world, "etcd")).toEqual(Array(3).fill("new 2Gi"));
    expect(stateOf()).toEqual(state);
  });
  fc.assert(property, { numRuns: budget(5) });
}, 120_000);

const EDITS = {
  withdraw,
  otherClass: (world) => (world.nodeStorage = request("new", "10Gi")),
  shrink: (world) => (world.nodeStorage = request("old", "5Gi")),
  typo: (world) => (world.nodeStorage = request(MISSING_CLASS, "10Gi")),
  etcdClass: (world) => (world.etcdStorage = request("new", "2Gi")),
  etcdTypo: (world) => (world.etcdStorage = request(MISSING_CLASS, "2Gi")),
  scaleOut: (world) => (world.nodeCount = Math.min(5, world.nodeCount + 1)),
  scaleIn: (world) => (world.nodeCount = Math.max(1, world.nodeCount - 1)),
  update: (world) => (world.spec = { image: "localhost/other" }),
  suspend: (world) => (world.spec = { ...world.spec, suspend: true }),
} satisfies Record<string, (world: VolumeWorld) => unknown>;

test("edits at any moment lose no data, and a last request is carried out", () => {
  const names = Object.keys(EDITS) as (keyof typeof EDITS)[];
  const edits = fc.array(fc.tuple(fc.nat(40), fc.constantFrom(...names)), { minLength: 1, maxLength: 5 });
  const property = fc.property(worlds, edits, luck, (shape, steps, dice) => {
    const world = new VolumeWorld(...shape);
    world.happens = () => dice.next().value < 8;
    EDITS.otherClass(world);
    for (const [length, name] of steps) {
      for (let count = 0; count < length; count++) world.step();
      world.spec = { ...world.spec, suspend: false };
      EDITS[name](world);
    }
    world.spec = { ...world.spec, suspend: false };
    withdraw(world);
    expectAtRest(world);
    // A retained claim would be in the way of the spare.
    for (const name of world.claims.keys()) if (!world.pods.has(name)) world.claims.delete(name);
    world.nodeStorage = request("last", "4Gi");
    expectAtRest(world);
    expect(shapesOf(world, "nodes")).toEqual(Array(world.nodeCount).fill("last 4Gi"));
  });
  fc.assert(property, { numRuns: budget(15), endOnFailure: true });
}, 240_000);

test.each([
  ["is missing", { storageClassName: "new" }],
  ["has another size", { ...request("new", "5Gi"), size: "6Gi" }],
  ["asks for the default class", { size: "5Gi", replaceWith: { size: "5Gi" } }],
])("the operator refuses another class if replaceWith %s", (_, storage) => {
  const world = new VolumeWorld(1);
  const before = structuredClone([world.sets, world.claims]);
  world.nodeStorage = storage;
  expect(world.settle().unbound?.result).toMatchObject({ reason: "Immutable" });
  expect([world.sets, world.claims]).toEqual(before);
});

test("removing replaceWith finishes the current node, and a new PikaCluster adopts the mixed volumes", () => {
  const world = new VolumeWorld(3);
  world.nodeStorage = request("new", "10Gi");
  world.settle(() => world.replaced.length === 1);
  world.nodeStorage = { storageClassName: "new" };
  expectAtRest(world);
  expect(shapesOf(world, "nodes")).toEqual(["new 10Gi", "old 10Gi", "old 10Gi"]);
  expect(messageOf(world)).toContain('2 of 3 node volumes lack StorageClass "new"');
  const seen = world.observe();
  const claims = seen.claims.map((claim) => ({
    ...claim,
    metadata: { ...claim.metadata, creationTimestamp: "2025-01-01T00:00:00Z" },
  }));
  expect(identify({ ...seen, claims, live: { ...seen.live, status: {} } }, "other").clusterId).toBe(CLUSTER_ID);
});

test("a volume that has grown since a finished request is replaced only if the request is made again", () => {
  const world = new VolumeWorld(1);
  const shrink = { ...request("old", "5Gi"), maxSize: "50Gi" };
  world.nodeStorage = shrink;
  world.settle();
  Object.assign(world.claims.get("demo-nodes-0")?.spec ?? {}, { resources: { requests: { storage: "8Gi" } } });
  expectAtRest(world);
  expect(shapesOf(world, "nodes")).toEqual(["old 8Gi"]);
  withdraw(world);
  world.settle();
  world.nodeStorage = shrink;
  expectAtRest(world);
  expect(shapesOf(world, "nodes")).toEqual(["old 5Gi"]);
});

test("a StatefulSet is not deleted while it may still be adopting its pods", () => {
  const world = new VolumeWorld(2);
  const set = world.sets.get("demo-nodes") ?? { metadata: {} };
  const young = { metadata: { ...set.metadata, creationTimestamp: new Date(NOW_MS - 1000).toISOString() } };
  world.nodeStorage = request("new", "10Gi");
  world.step();
  const kinds = [young, { status: { replicas: 1 } }, {}].map((change) => {
    world.sets.set("demo-nodes", { ...set, ...change });
    return world.step().replacement?.actions[0]?.kind;
  });
  expect(kinds).toEqual([undefined, undefined, "orphanSet"]);
});

test("etcd's quota rises only after its last volume is larger", () => {
  const world = new VolumeWorld(1);
  const quotaOf = () => world.sets.get("demo-etcd")?.metadata.annotations?.["pika.io/quota-size"];
  world.etcdStorage = request("new", "4Gi");
  world.settle(() => quotaOf() === "4Gi");
  expect([quotaOf(), ...shapesOf(world, "etcd")]).toEqual(["4Gi", ...Array(3).fill("new 4Gi")]);
});

test.each<[string, (world: VolumeWorld) => unknown, string]>([
  ["a paused update", (world) => (world.spec = { image: "other", update: { paused: true } }), "spec.update.paused"],
  ["a retained claim", EDITS.scaleIn, "kubectl delete pvc data-demo-nodes-1"],
  ["a smaller size for etcd", (world) => (world.etcdStorage = request("new", "1Gi")), "cannot shrink"],
  ["a missing class for etcd", EDITS.etcdTypo, "has not mounted a trial volume"],
  [
    "a restored claim",
    ({ claims }) => Object.assign(claims.get("demo-nodes-1")?.metadata ?? {}, { annotations: {} }),
    "is not marked",
  ],
])("%s is reported, and no volume is deleted", (_, prepare, cause) => {
  const world = new VolumeWorld(2);
  prepare(world);
  world.nodeStorage = request("new", "10Gi");
  expect(messageOf(world)).toContain(cause);
  expect(world.replaced).toEqual([]);
});
