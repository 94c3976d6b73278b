import * as fc from "fast-check";
import { assert, expect, test } from "vitest";
import { identify } from "../../../../../operator/controllers/cluster/core/identity.ts";
import type { ClusterPlan } from "../../../../../operator/controllers/cluster/core/plan-cluster.ts";
import type { Claim, ClusterObservation } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { diagnosePods } from "../../../../../operator/controllers/pods/core/diagnose-pods.ts";
import { awaitTrial } from "../../../../../operator/controllers/replacement/core/preconditions.ts";
import { awaitSpare, findSpare } from "../../../../../operator/controllers/replacement/core/spare-node.ts";
import { surveyVolumes } from "../../../../../operator/controllers/replacement/core/survey.ts";
import { findAttributesWait } from "../../../../../operator/controllers/volumes/core/volume-attributes.ts";
import { nodeSetName } from "../../../../../operator/resources/child-names.ts";
import { DISRUPTION_BUDGETS } from "../../../../../operator/resources/kinds.ts";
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
const luck = fc.noShrink(fc.noBias(fc.iterator(fc.nat(9), { minLength: Number.POSITIVE_INFINITY })));

test("even if random API writes are lost, each volume is replaced exactly once and the StatefulSets keep their annotations", async () => {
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
    world.happens = () => (dice.next().value as number) < 7;
    for (let count = 0; count < 150; count++) world.step();
    expectAtRest(world);
    expect([world.replaced.toSorted(), [...world.claims.keys()].sort()]).toEqual([members, members]);
    expect(shapesOf(world, "nodes")).toEqual(Array(world.nodeCount).fill("new 5Gi"));
    expect(shapesOf(world, "etcd")).toEqual(Array(3).fill("new 2Gi"));
    expect(stateOf()).toEqual(state);
  });
  await fc.assert(property, { numRuns: budget(5) });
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

test("random spec edits during a volume replacement lose no data, and a final `replaceWith` request still completes", async () => {
  const names = Object.keys(EDITS) as (keyof typeof EDITS)[];
  const edits = fc.array(fc.tuple(fc.nat(40), fc.constantFrom(...names)), { minLength: 1, maxLength: 5 });
  const property = fc.property(worlds, edits, luck, (shape, steps, dice) => {
    const world = new VolumeWorld(...shape);
    world.happens = () => (dice.next().value as number) < 8;
    EDITS.otherClass(world);
    for (const [length, name] of steps) {
      for (let count = 0; count < length; count++) world.step();
      world.spec = { ...world.spec, suspend: false };
      EDITS[name](world);
    }
    world.spec = { ...world.spec, suspend: false };
    withdraw(world);
    expectAtRest(world);
    // Delete the retained claims, because one could block the spare node.
    for (const name of world.claims.keys()) if (!world.pods.has(name)) world.claims.delete(name);
    world.nodeStorage = request("last", "4Gi");
    expectAtRest(world);
    expect(shapesOf(world, "nodes")).toEqual(Array(world.nodeCount).fill("last 4Gi"));
  });
  await fc.assert(property, { numRuns: budget(15), endOnFailure: true });
}, 240_000);

test.each([
  ["is missing", { storageClassName: "new" }],
  ["has a size that differs from `storage.size`", { ...request("new", "5Gi"), size: "6Gi" }],
  ["asks for the default class", { size: "5Gi", replaceWith: { size: "5Gi" } }],
])("a change of the StorageClass is refused as Immutable if `replaceWith` %s", (_, storage) => {
  const world = new VolumeWorld(1);
  const before = structuredClone([world.sets, world.claims]);
  world.nodeStorage = storage;
  expect(world.settle().unbound?.result).toMatchObject({ reason: "Immutable" });
  expect([world.sets, world.claims]).toEqual(before);
});

test("removing `replaceWith` stops the replacement after the current node, and a new PikaCluster can adopt both kinds of volume", () => {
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

test("a volume that grows after a finished replacement is replaced again only if `replaceWith` is removed and set again", () => {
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

test("etcd's quota rises only after all of its volumes have been replaced by larger ones", () => {
  const world = new VolumeWorld(1);
  const quotaOf = () => world.sets.get("demo-etcd")?.metadata.annotations?.["pika.io/quota-size"];
  world.etcdStorage = request("new", "4Gi");
  world.settle(() => quotaOf() === "4Gi");
  expect([quotaOf(), ...shapesOf(world, "etcd")]).toEqual(["4Gi", ...Array(3).fill("new 4Gi")]);
});

test.each<[string, (world: VolumeWorld) => unknown, string]>([
  ["a paused update", (world) => (world.spec = { image: "other", update: { paused: true } }), "spec.update.paused"],
  ["a PVC retained from a scale-in", EDITS.scaleIn, "kubectl delete pvc data-demo-nodes-1"],
  ["a smaller size for etcd", (world) => (world.etcdStorage = request("new", "1Gi")), "cannot shrink"],
  ["a nonexistent StorageClass for etcd", EDITS.etcdTypo, "has not mounted a trial volume"],
  [
    "a PVC without the cluster's annotations",
    ({ claims }) => Object.assign(claims.get("demo-nodes-1")?.metadata ?? {}, { annotations: {} }),
    "is not marked",
  ],
])("a blocked volume replacement reports the cause and deletes no volume: %s", (_, prepare, cause) => {
  const world = new VolumeWorld(2);
  prepare(world);
  world.nodeStorage = request("new", "10Gi");
  expect(messageOf(world)).toContain(cause);
  expect(world.replaced).toEqual([]);
});

test.each<[string, (world: VolumeWorld) => unknown]>([
  ["a rolling update", (world) => (world.spec = { image: "localhost/other" })],
  ["a blocked replacement of the nodes' volumes", EDITS.typo],
])("an etcd PVC with a nonexistent StorageClass is recreated once the class is corrected, despite %s", (_, disturb) => {
  const world = new VolumeWorld(1);
  const specOf = () => world.claims.get("demo-etcd-0")?.spec;
  world.etcdStorage = request("new", "2Gi");
  world.settle(() => specOf()?.storageClassName === "new");
  Object.assign(specOf() ?? {}, { storageClassName: MISSING_CLASS });
  disturb(world);
  world.etcdStorage = request("last", "2Gi");
  world.settle();
  expect([specOf()?.storageClassName, world.pods.get("demo-etcd-0")?.status?.phase]).toEqual(["last", "Running"]);
});

/** Gives a claim the size and the annotation that an earlier automatic expansion would have left. */
function grow({ claims }: VolumeWorld, name: string, size: string): void {
  const time = "2025-01-01T00:00:00Z";
  const mark = JSON.stringify({ size, fromBytes: 0, time, firstTime: time });
  Object.assign(claims.get(name)?.metadata.annotations ?? {}, { "pika.io/last-growth": mark });
  Object.assign(claims.get(name)?.spec ?? {}, { resources: { requests: { storage: size } } });
}

test("after a switch to smaller volumes is stopped halfway, a replaced volume is not expanded to match the remaining large ones", () => {
  const world = new VolumeWorld(2);
  grow(world, "demo-nodes-1", "20Gi");
  world.nodeStorage = { ...request("old", "5Gi"), maxSize: "50Gi" };
  world.settle(() => world.volumes.nodes?.size === "5Gi");
  world.nodeStorage = { storageClassName: "old", size: "5Gi", maxSize: "50Gi" };
  expectAtRest(world);
  const disk = { state: "Ok", sizeBytes: 5 * 1024 ** 3, availableBytes: 4 * 1024 ** 3 };
  Object.assign(world.nodes.get("demo-nodes-0")?.load ?? {}, { disk, roomBytes: disk.availableBytes });
  Object.assign(world.claims.get("demo-nodes-0")?.metadata ?? {}, { creationTimestamp: "2026-01-01T00:00:00Z" });
  world.step();
  expect(shapesOf(world, "nodes")).toEqual(["old 20Gi", "old 5Gi"]);
});

test("after a volume replacement is cancelled, a new node's volume is still expanded to the size of the other nodes' volumes", () => {
  const world = new VolumeWorld(1);
  grow(world, "demo-nodes-0", "20Gi");
  EDITS.typo(world);
  world.settle();
  world.nodeStorage = { storageClassName: "old", maxSize: "50Gi" };
  world.settle();
  EDITS.scaleOut(world);
  world.settle(() => world.nodes.has("demo-nodes-1"));
  world.nodes.delete("demo-nodes-1");
  world.step();
  expect(shapesOf(world, "nodes")).toEqual(["old 20Gi", "old 20Gi"]);
});

test("a volume size that is too small for the data is still refused after `replaceWith` is removed, until the size is reverted", () => {
  const world = new VolumeWorld(1);
  world.nodeStorage = request("old", "1Gi");
  expect(messageOf(world)).toContain("do not fit");
  world.nodeStorage = { storageClassName: "old", size: "1Gi" };
  expect(world.settle().unbound?.result).toMatchObject({ reason: "Immutable" });
  expect(world.volumes.nodes?.size).toBe("10Gi");
  withdraw(world);
  expect(world.settle().unbound?.result).toEqual({ kind: "Complete" });
});

test("a finished volume replacement does not restart when a scale-out reuses a retained PVC of the old StorageClass", () => {
  const world = new VolumeWorld(3);
  world.nodeCount = 1;
  world.settle();
  world.claims.delete("demo-nodes-1");
  EDITS.otherClass(world);
  world.settle();
  world.nodeCount = 3;
  expectAtRest(world);
  expect(world.replaced).toEqual(["demo-nodes-0"]);
  expect(messageOf(world)).toMatch(/1 of 3 node volumes lacks .* add it again/);
  withdraw(world);
  world.settle();
  EDITS.otherClass(world);
  expectAtRest(world);
  expect(shapesOf(world, "nodes")).toEqual(Array(3).fill("new 10Gi"));
});

test("a StatefulSet that was deleted for a volume replacement is recreated with its former size, even if a Secret is missing", () => {
  const world = new VolumeWorld(2);
  const { replicas, updateStrategy } = world.sets.get("demo-nodes")?.spec ?? {};
  EDITS.otherClass(world);
  world.settle(() => !world.sets.has("demo-nodes"));
  EDITS.scaleOut(world);
  world.spec = { suspend: true, auth: { adminSecretRef: { name: "missing", key: "password" } } };
  expect(world.settle().blueprint).toBeUndefined();
  expect(world.sets.get("demo-nodes")?.spec).toMatchObject({ replicas, updateStrategy });
  world.spec = {};
  expectAtRest(world);
  expect(shapesOf(world, "nodes")).toEqual(Array(3).fill("new 10Gi"));
});

test.each([
  [5, [2, 2, 1]],
  [7, [3, 2, 2]],
])(
  "a scale-out to %i nodes during a volume replacement ends with balanced zones, despite the temporary spare node",
  (nodeCount, counts) => {
    const world = new VolumeWorld(4, ["a", "b", "c"]);
    EDITS.otherClass(world);
    world.settle(() => world.nodes.size === 5);
    world.nodeCount = nodeCount;
    expectAtRest(world);
    expect(world.zones.map((zone) => world.sets.get(nodeSetName("demo", zone))?.spec?.replicas)).toEqual(counts);
  },
);

test("the progress counts both roles of one edit, but not a request that had finished before", () => {
  const world = new VolumeWorld(2);
  const follow = (): string => {
    const seen: (string | undefined)[] = [];
    world.settle(() => {
      seen.push(world.volumes.replaced);
      return false;
    });
    return [...new Set(seen)].join(" ").trim();
  };
  EDITS.otherClass(world);
  EDITS.etcdClass(world);
  expect(follow()).toMatch(/^0\/5 1\/5 2\/5 3\/5 4\/5( 5\/5)?$/);
  world.nodeStorage = request("new", "5Gi");
  expect(follow()).toBe("0/2 1/2 2/2");
  world.etcdStorage = request("last", "2Gi");
  expect(follow()).toMatch(/^0\/3 1\/3 2\/3( 3\/3)?$/);
});

test.each([
  [1000, false],
  [10_000, true],
])("after a claim has been unbound for %i ms, the status suggests a missing class: %s", (ageMs, isSuggested) => {
  const creationTimestamp = new Date(NOW_MS - ageMs).toISOString();
  const world = new VolumeWorld(1);
  EDITS.typo(world);
  world.settle();
  Object.assign(world.claims.get("demo-nodes-1")?.metadata ?? {}, { creationTimestamp });
  const ofSpare = diagnosePods(world.observe(), "node");

  EDITS.etcdTypo(world);
  const job = world.settle().replacement?.trialJob;
  assert(job);
  const message = "pod has unbound immediate PersistentVolumeClaims";
  const conditions = [{ type: "PodScheduled", status: "False", reason: "Unschedulable", message }];
  const pods = [{ metadata: { creationTimestamp }, status: { conditions } }];
  const observation = { ...world.observe(), volumeTrial: { job: { metadata: job.metadata }, pods } };
  const ofTrial = awaitTrial(surveyVolumes(observation, "etcd"), job)?.result;
  expect([ofSpare, ofTrial].map((one) => one?.message.includes("does not exist"))).toEqual([isSuggested, isSuggested]);
  expect(ofTrial?.reason).toBe(isSuggested ? "WaitingForVolumes" : "ReplacingVolumes");
});

test("the wait for the spare blames no other pod, and reports a refusal only if one is known", () => {
  const world = new VolumeWorld(1);
  EDITS.typo(world);
  world.settle();
  const describeWait = (over: Partial<ClusterObservation> = {}): string => {
    const survey = surveyVolumes({ ...world.observe(), ...over }, "node");
    const spare = findSpare(survey);
    assert(spare);
    const result = awaitSpare(survey, spare)?.result;
    return `${result?.reason}: ${result?.message}`;
  };
  const conditions = [{ type: "PodScheduled", status: "False", reason: "Unschedulable" }];
  Object.assign(world.pods.get("demo-nodes-0") ?? {}, { status: { conditions } });
  expect(describeWait()).toMatch(/^WaitingForVolumes: .*data-demo-nodes-1/);
  world.pods.delete("demo-nodes-1");
  expect(describeWait()).toMatch(/^ReplacingVolumes: .*kubectl describe statefulset demo-nodes/);
  const refusals = new Map([["demo-nodes", "exceeded quota"]]);
  expect(describeWait({ refusals })).toMatch(/^PodsRefused: .*exceeded quota/);
});

test.each([
  ["nodes", "another class", "good"],
  ["etcd", "another class", "good"],
  ["nodes", "a plain revert", "old"],
  ["etcd", "a plain revert", "old"],
] as const)("a new claim of %s that has bound where its pod cannot run is replaced after %s", (role, _, wanted) => {
  const world = new VolumeWorld(2);
  const [field, size] = role === "nodes" ? (["nodeStorage", "10Gi"] as const) : (["etcdStorage", "2Gi"] as const);
  world.isMisplaced = (pod, claim) => pod.endsWith("-0") && claim?.spec?.storageClassName === "far";
  world[field] = request("far", size);
  expect(messageOf(world)).toContain(`demo-${role}-0 is getting its new volume`);
  if (wanted === "old") withdraw(world);
  else world[field] = request(wanted, size);
  expectAtRest(world);
  expect(new Set(shapesOf(world, role))).toEqual(new Set([`${wanted} ${size}`]));
});

test("a cluster whose size is reverted while `replaceWith` stays is never ready, and the message names the difference", () => {
  const world = new VolumeWorld(1);
  world.nodeStorage = request("new", "1Gi");
  expect(messageOf(world)).toContain("do not fit");
  world.nodeStorage = { ...request("new", "1Gi"), size: "10Gi" };
  const results = Array.from({ length: 20 }, () => world.step()).map(({ unbound, replacement }) =>
    [unbound?.result, replacement?.result].find((result) => result?.kind !== "Complete"),
  );
  expect(results).not.toContain(undefined);
  expect(results.at(-1)).toMatchObject({
    reason: "Immutable",
    message: expect.stringContaining('spec.nodes.storage.replaceWith.size is "1Gi", but size is "10Gi"'),
  });
});

test("the disruption budget counts all pods while their StatefulSet is missing", () => {
  const world = new VolumeWorld(4, ["a", "b"]);
  const budgetOf = ({ children }: ClusterPlan) =>
    children.find(({ resource, object }) => resource === DISRUPTION_BUDGETS && object.metadata.name === "demo-nodes")
      ?.object.spec;
  EDITS.otherClass(world);
  const plan = world.settle(
    () => [...world.sets.values()].some(({ metadata }) => metadata.deletionTimestamp) || world.sets.size < 4,
  );
  expect(budgetOf(plan)).toMatchObject({ minAvailable: 3 });
  expect(budgetOf(world.settle())).toMatchObject({ maxUnavailable: 1 });
});

test("a volume whose driver keeps failing to modify it is not reported as being modified", () => {
  const world = new VolumeWorld(1);
  world.nodeStorage = { storageClassName: "old", volumeAttributesClassName: "gold" };
  const reasonOf = (conditions: { type: string; status: string; message: string }[]) => {
    const modifyVolumeStatus = { status: "InProgress", targetVolumeAttributesClassName: "gold" };
    const claim = {
      metadata: {},
      ...world.claims.get("demo-nodes-0"),
      status: { phase: "Bound", modifyVolumeStatus, conditions },
    };
    const wait = findAttributesWait(world.observe(), claim);
    return `${wait?.reason}: ${wait?.message}`;
  };
  expect(reasonOf([])).toMatch(/^ModifyingVolumes: .*kubectl describe pvc/);
  const timeout = { type: "ModifyVolumeError", status: "True", reason: "DeadlineExceeded", message: "timed out" };
  expect(reasonOf([timeout])).toMatch(/^ModifyingVolumes: /);
  expect(reasonOf([{ type: "ModifyVolumeError", status: "True", message: "wait 6 hours" }])).toMatch(
    /^VolumeNotModified: .*wait 6 hours/,
  );
});
