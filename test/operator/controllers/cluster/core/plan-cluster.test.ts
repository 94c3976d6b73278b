import { describe, expect, test } from "vitest";
import { planCluster } from "../../../../../operator/controllers/cluster/core/plan-cluster.ts";
import type { ClusterObservation } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { chooseBlocker } from "../../../../../operator/controllers/core/task.ts";
import {
  base64,
  CLUSTER_ID,
  hashPassword,
  leads,
  memberReply,
  moveSummary,
  NOW_MS,
  observe,
  readyPods,
  settings,
} from "../../../../support/operator/cluster-observations.ts";
import { clusterStatusOf } from "../../../../support/operator/reconciles.ts";

const fresh = { clusterId: "f".repeat(32), clusterSecret: base64("new secret"), adminSecret: base64("new password") };

function plan(observation: ClusterObservation) {
  return planCluster({ observation, settings, fresh, hashPassword });
}

function statusOf(observation: ClusterObservation) {
  const made = plan(observation);
  return clusterStatusOf({ observation, plan: made, settings, blocker: chooseBlocker(made.outcomes) });
}

function conditionsOf(observation: ClusterObservation): Record<string, string> {
  return Object.fromEntries((statusOf(observation).conditions ?? []).map(({ type, reason }) => [type, reason]));
}

function reasonOf(observation: ClusterObservation) {
  const result = chooseBlocker(plan(observation).outcomes);
  return result && [result.kind, result.reason];
}

const names = (observation: ClusterObservation) =>
  plan(observation).children.map(({ resource, object }) => `${resource.kind} ${object.metadata.name}`);

const pods = (nodes: number) => [...readyPods("etcd", 3), ...readyPods("manager", 3), ...readyPods("node", nodes)];

/** Returns the planned StatefulSets in the form in which a later reconcile would observe them. */
function setsOf(observation: ClusterObservation) {
  const children = plan(observation).children.filter(({ resource }) => resource.kind === "StatefulSet");
  return children.map(({ object }) => object) as unknown as ClusterObservation["sets"];
}

/** Returns ready pods that carry the input hashes of these StatefulSets. */
function podsOfSets(sets: ClusterObservation["sets"]): ClusterObservation["pods"] {
  return pods(3).map((pod) => {
    const set = sets.find(({ metadata }) => metadata.name === pod.metadata.name?.replace(/-\d+$/, ""));
    const annotations = set?.spec?.template.metadata?.annotations ?? {};
    return { ...pod, metadata: { ...pod.metadata, annotations } };
  });
}

const running = (spec: object = {}, over: Partial<ClusterObservation> = {}) => {
  const first = observe({ nodes: { replicas: 3 } }, { manager: leads(3), pods: pods(3) });
  const sets = setsOf(first);
  return observe(spec, { manager: leads(3), pods: podsOfSets(sets), sets, ...over });
};

describe("a new cluster", () => {
  test("gets its cluster id in the status before any child object is created", () => {
    const observation = observe({}, {});
    const made = plan({ ...observation, live: { ...observation.live, status: {} } });
    expect(made.clusterId).toBe(fresh.clusterId);
    expect(made.children).toEqual([]);
    expect(statusOf({ ...observation, live: { ...observation.live, status: {} } })).toMatchObject({
      observedGeneration: 1,
      clusterID: fresh.clusterId,
      conditions: expect.arrayContaining([
        expect.objectContaining({ type: "Ready", status: "Unknown" }),
        expect.objectContaining({ type: "Reconciling", status: "True" }),
      ]),
    });
  });

  test("gets its node StatefulSet only once a manager leads, and reuses an existing cluster secret", () => {
    expect(names(observe())).not.toContain("StatefulSet demo-nodes");
    expect(names(observe({}, { manager: leads(3) }))).toContain("StatefulSet demo-nodes");
    const [secret] = plan(observe()).children;
    expect(secret?.object.data).toEqual({ secret: base64("secret of the cluster") });
    const [made] = plan(observe({}, { clusterSecret: undefined })).children;
    expect(made?.object.data).toEqual({ secret: base64("new secret") });
  });

  test("writes its Secrets at the resourceVersion that it read, so a newer password is not overwritten", () => {
    const versions = (over: Partial<ClusterObservation>) =>
      plan(observe({}, over))
        .children.filter(({ resource }) => resource.kind === "Secret")
        .map(({ object, resourceVersion }) => [object.metadata.name, resourceVersion]);
    expect(versions({})).toEqual([
      ["demo-secret", "11"],
      ["demo-admin", "12"],
    ]);
    expect(versions({ secretVersions: {}, clusterSecret: undefined, adminSecret: undefined })).toEqual([
      ["demo-secret", undefined],
      ["demo-admin", undefined],
    ]);
  });

  test("allows the eviction of a node only while every slot has another replica in sync", () => {
    const budget = (over: Partial<ClusterObservation>) => {
      const children = plan(observe({}, { pods: pods(3), nowMs: NOW_MS + 60_000, ...over })).children;
      const found = children.filter(({ resource }) => resource.kind === "PodDisruptionBudget");
      return Object.fromEntries(
        found.map(({ object }) => [object.metadata.name, (object.spec as { maxUnavailable?: number }).maxUnavailable]),
      );
    };
    const others = { "demo-etcd": 1, "demo-manager": 1 };
    const slots = (underReplicated: number) => ({ total: 8, withLeader: 8, underReplicated, lost: 0 });
    expect(budget({ manager: leads(3) })).toEqual({ ...others, "demo-nodes": 1 });
    expect(budget({ manager: leads(3, { slots: slots(1) }) })).toEqual({ ...others, "demo-nodes": 0 });
    const lost = leads(3, { slots: { total: 8, withLeader: 7, underReplicated: 1, lost: 1 } });
    expect(budget({ manager: lost })).toEqual({ ...others, "demo-nodes": 1 });
    // If no manager answers, evictions are allowed, so that `kubectl drain` does not hang.
    expect(budget({})).toEqual({ ...others, "demo-nodes": 1 });
    // If the managers are only briefly unavailable, the budget follows the slot counts that they last reported.
    const saidLast = (underReplicated: number) => {
      const observation = observe();
      const status = { ...observation.live.status, slots: { ...slots(underReplicated), migrating: 0, summary: "" } };
      const manager = { kind: "Unavailable", message: "just elected", isBrief: true } as const;
      return budget({ live: { ...observation.live, status }, manager });
    };
    expect(saidLast(1)).toEqual({ ...others, "demo-nodes": 0 });
    expect(saidLast(0)).toEqual({ ...others, "demo-nodes": 1 });
  });

  test("gets one StatefulSet per zone, whatever the order of the zones", () => {
    const spec = (zones: string[]) => ({ nodes: { replicas: 4, zones: zones.map((name) => ({ name })) } });
    const replicas = (zones: string[]) =>
      setsOf(observe(spec(zones), { manager: leads(4, { members: [] }) }))
        .filter(({ metadata }) => metadata.labels?.["app.kubernetes.io/component"] === "node")
        .map(({ metadata, spec: set }) => [metadata.labels?.["pika.io/zone"], set?.replicas]);
    expect(replicas(["b", "a", "c"])).toEqual(replicas(["a", "b", "c"]));
    expect(replicas(["b", "a", "c"])).toEqual([
      ["a", 2],
      ["b", 1],
      ["c", 1],
    ]);
  });
});

describe("the nodes' memory", () => {
  const memory = (over: Partial<ClusterObservation>, nodes: object = {}) => {
    const set = setsOf(observe({ nodes }, { manager: leads(3), ...over })).find(
      ({ metadata }) => metadata.name === "demo-nodes",
    );
    return set?.spec?.template.spec?.containers[0]?.resources;
  };
  const made = (annotations: object) => ({
    sets: [
      { metadata: { name: "demo-nodes", annotations }, spec: { replicas: 3, template: {} } },
    ] as unknown as ClusterObservation["sets"],
  });

  test("is derived from the cache size, both when a cluster is created and in later reconciles", () => {
    const limited = { requests: { cpu: "100m", memory: expect.any(String) }, limits: { memory: expect.any(String) } };
    expect(memory({})).toEqual(limited);
    expect(memory(made({ "pika.io/memory-limited": "true", "pika.io/default-requests": "true" }))).toEqual(memory({}));
    expect(memory({}, { config: { cacheBytes: "2Gi" } })).not.toEqual(memory({}));
  });

  test("stays unlimited in clusters that an earlier operator version created", () => {
    expect(memory(made({}))).toBeUndefined();
  });
});

const ON_ETCD = { etcd: { external: { endpoints: ["https://etcd.example:2379"], tlsSecretRef: { name: "tls" } } } };
const PEM = "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n";
const tlsSecret = (texts: Readonly<Record<string, string>>): ClusterObservation["userSecrets"] =>
  new Map([["tls", Object.fromEntries(Object.entries(texts).map(([key, text]) => [key, base64(text)]))]]);

describe("blockers of a cluster", () => {
  test.each<[string, object, Partial<ClusterObservation>, string[]]>([
    ["LevelDB on this version", { nodes: { storage: { engine: "LevelDB" } } }, {}, ["Fail", "NotSupported"]],
    ["an unknown node option", { nodes: { config: { cashBytes: 1 } } }, {}, ["Fail", "InvalidSpec"]],
    ["a node option that the operator sets itself", { nodes: { config: { port: 1 } } }, {}, ["Fail", "InvalidSpec"]],
    ["a missing Secret", { auth: { adminSecretRef: { name: "s", key: "k" } } }, {}, ["Wait", "SecretNotFound"]],
    [
      "a password with a line break",
      { auth: { adminSecretRef: { name: "s", key: "k" } } },
      { userSecrets: new Map([["s", { k: Buffer.from("p\n").toString("base64") }]]) },
      ["Wait", "SecretInvalid"],
    ],
    ["a version that is newer than the operator", { version: "0.99.0" }, {}, ["Fail", "UnsupportedVersion"]],
    ["a new cluster of a version that is too old", { version: "0.6.0" }, {}, ["Fail", "UnsupportedVersion"]],
    [
      "an etcd TLS Secret without a CA",
      ON_ETCD,
      { userSecrets: tlsSecret({ "tls.crt": "a" }) },
      ["Wait", "SecretNotFound"],
    ],
    ["an etcd CA that is not PEM", ON_ETCD, { userSecrets: tlsSecret({ "ca.crt": "a" }) }, ["Wait", "SecretInvalid"]],
    [
      "a client certificate without its key",
      ON_ETCD,
      { userSecrets: tlsSecret({ "ca.crt": PEM, "tls.crt": PEM }) },
      ["Wait", "SecretInvalid"],
    ],
    [
      "a certificate in place of the client's private key",
      ON_ETCD,
      { userSecrets: tlsSecret({ "ca.crt": PEM, "tls.crt": PEM, "tls.key": PEM }) },
      ["Wait", "SecretInvalid"],
    ],
    [
      "only the missing managers if etcd's TLS Secret is valid",
      ON_ETCD,
      { userSecrets: tlsSecret({ "ca.crt": PEM }) },
      ["Wait", "ManagerUnavailable"],
    ],
    ["that etcd is not running", {}, {}, ["Wait", "EtcdUnavailable"]],
    ["that no manager is running", {}, { pods: readyPods("etcd", 3) }, ["Wait", "ManagerUnavailable"]],
    ["that a node pod is missing", {}, { pods: pods(2), manager: leads(3) }, ["Wait", "WaitingForNodes"]],
    [
      "a slot without a leader",
      {},
      { pods: pods(3), manager: leads(3, { slots: { total: 8, withLeader: 7, underReplicated: 0, lost: 0 } }) },
      ["Retry", "SlotsWithoutLeader"],
    ],
  ])("the plan reports %s", (_, spec, over, expected) => {
    expect(reasonOf(observe(spec, over))).toEqual(expected);
  });

  test("without a blocker the cluster is Ready, and an unchanged spec is not sent to the manager again", () => {
    expect(reasonOf(running())).toBeUndefined();
    expect(plan(running()).desired).toBeUndefined();
    expect(statusOf(running())).toMatchObject({
      managerLeader: "demo-manager-1",
      nodes: { summary: "3/3" },
      slots: { summary: "8/8" },
      conditions: expect.arrayContaining([expect.objectContaining({ type: "Ready", status: "True" })]),
    });
  });

  test("a blocker that outlasts the deadline makes the cluster Stalled until there is progress", () => {
    const waiting = observe({}, { pods: [] });
    const since = (time: string, type: string) => ({
      ...waiting.live,
      status: {
        ...waiting.live.status,
        conditions: [
          { type, status: "True" as const, reason: "r", message: "m", observedGeneration: 1, lastTransitionTime: time },
        ],
      },
    });
    const typesOf = (live: ClusterObservation["live"], over: Partial<ClusterObservation> = {}) =>
      statusOf({ ...waiting, live, ...over }).conditions?.map(({ type }) => type);
    expect(typesOf(since("2026-01-02T03:04:00Z", "Reconciling"))).toContain("Reconciling");
    expect(typesOf(since("2026-01-02T02:04:00Z", "Reconciling"))).toContain("Stalled");
    expect(typesOf(since("2026-01-02T03:04:59Z", "Stalled"))).toContain("Stalled");
    const further = { pods: readyPods("etcd", 1) };
    expect(typesOf(since("2026-01-02T03:04:00Z", "Stalled"), further)).toContain("Reconciling");
    const synced = (time: string) => ({
      manager: leads(3, { members: [memberReply("demo-nodes-0", { lastSyncMs: Date.parse(time) })] }),
    });
    expect(typesOf(since("2026-01-02T02:04:00Z", "Reconciling"), synced("2026-01-02T03:00:00Z"))).toContain(
      "Reconciling",
    );
    expect(typesOf(since("2026-01-02T02:04:00Z", "Reconciling"), synced("2026-01-02T02:05:00Z"))).toContain("Stalled");
  });
});

describe("scaling in", () => {
  test("keeps the node with the highest ordinal while it still holds replicas, and reports why", () => {
    const last = (over: object) => {
      const members = [...leads(2).nodes, memberReply("demo-nodes-2", over)];
      const moves = moveSummary({ obstacles: [{ reason: "NoRoom", text: "add nodes", nodes: ["demo-nodes-2"] }] });
      return running({ nodes: { replicas: 2 } }, { manager: leads(2, { members, moves }) });
    };
    const full = last({ state: "draining", replicas: 4 });
    expect(plan(full).spread?.blocked).toMatchObject({ pod: "demo-nodes-2" });
    expect(reasonOf(full)).toEqual(["Retry", "DrainBlocked"]);
    expect(conditionsOf(full)).toMatchObject({ ScalingIn: "DrainBlocked" });
    expect(reasonOf(last({}))).toEqual(["Retry", "ScalingIn"]);
    expect(conditionsOf(last({}))).toMatchObject({ ScalingIn: "Draining" });
    const free = last({ state: "draining" });
    expect(setsOf(free).find(({ metadata }) => metadata.name === "demo-nodes")?.spec?.replicas).toBe(2);
  });

  test("the StatefulSets return to their sizes after they were scaled by hand, and after the cluster was suspended", () => {
    const sets = setsOf(running()).map((set) => ({ ...set, spec: { ...set.spec, replicas: 1 } })) as never;
    const again = setsOf(running({}, { sets }));
    expect(again.map(({ spec }) => spec?.replicas)).toEqual([3, 3, 3]);
    const suspended = setsOf(running({ suspend: true }));
    expect(suspended.map(({ spec }) => spec?.replicas)).toEqual([0, 0, 0]);
    const resumed = setsOf(running({}, { sets: suspended }));
    expect(resumed.map(({ spec }) => spec?.replicas)).toEqual([3, 3, 3]);
  });
});

test("a cluster that adopts retained volumes takes their cluster id, and its managers expect existing metadata", () => {
  const claim = (id: string, created: string) => ({
    metadata: {
      name: "data-demo-nodes-3",
      creationTimestamp: created,
      labels: { "app.kubernetes.io/component": "node" },
      annotations: { "pika.io/cluster-id": id },
    },
  });
  const old = "a".repeat(32);
  const observation = observe({}, { claims: [claim(old, "2025-01-01T00:00:00Z")] as never });
  const unnamed = { ...observation, live: { ...observation.live, status: {} } };
  expect(plan(unnamed).clusterId).toBe(old);
  expect(reasonOf(observation)).toEqual(["Wait", "AdoptionMismatch"]);
  const adopted = { ...observation, live: { ...observation.live, status: { clusterID: old } } };
  const config = plan(adopted).children.find(({ resource }) => resource.kind === "ConfigMap");
  expect(config?.object.data).toEqual({ PIKA_CLUSTER_ID: old, PIKA_RAISE_HELD_LEVEL: "true" });
  const replicas = setsOf({ ...adopted, manager: leads(4) }).find(({ metadata }) => metadata.name === "demo-nodes");
  expect(replicas?.spec?.replicas).toBe(4);
  expect(CLUSTER_ID).not.toBe(old);
});

test("a StatefulSet from an earlier release keeps its `volumeClaimTemplates`, because that field is immutable", () => {
  const claims = (observation: ClusterObservation) =>
    setsOf(observation).find(({ metadata }) => metadata.name === "demo-etcd")?.spec?.volumeClaimTemplates;
  const [made] = claims(observe()) ?? [];
  const older = { ...made, metadata: { name: "data", annotations: { "pika.io/cluster-id": CLUSTER_ID } } };
  expect(made).not.toEqual(older);
  const sets = setsOf(observe()).map((set) => ({ ...set, spec: { ...set.spec, volumeClaimTemplates: [older] } }));
  expect(claims(observe({}, { sets: sets as unknown as ClusterObservation["sets"] }))).toEqual([older]);
});

describe("etcd's quota", () => {
  const LARGER = { etcd: { managed: { storage: { size: "4Gi" } } } };
  const volumes = (...sizes: readonly string[]) => ({
    claims: sizes.map((storage, i) => ({
      metadata: {
        name: `data-demo-etcd-${i}`,
        labels: { "app.kubernetes.io/component": "etcd" },
        annotations: { "pika.io/cluster-id": CLUSTER_ID },
      },
      status: { phase: "Bound", capacity: { storage } },
    })),
  });
  const etcdOf = (observation: ClusterObservation) => {
    const set = setsOf(observation).find(({ metadata }) => metadata.name === "demo-etcd");
    const [, quota] = /quota-backend-bytes\D+(\d+)/.exec(JSON.stringify(set)) ?? [];
    return { quotaGiB: Number(quota) / 2 ** 30 / 0.6, outdated: plan(observation).update?.outdatedCount };
  };

  test("is derived from the smallest etcd volume, so no etcd pod restarts until all volumes have grown", () => {
    const small = { quotaGiB: expect.closeTo(2), outdated: 0 };
    expect(etcdOf(running(LARGER, volumes("2Gi", "2Gi", "2Gi")))).toEqual(small);
    expect(etcdOf(running(LARGER, volumes("4Gi", "2Gi", "4Gi")))).toEqual(small);
    expect(etcdOf(running(LARGER, volumes("4Gi", "4096Mi", "5Gi")))).toEqual({
      quotaGiB: expect.closeTo(4),
      outdated: 3,
    });
  });

  test("is not lowered by an unrelated change while a volume is smaller than the spec says", () => {
    const sets = setsOf(running(LARGER));
    const other = { etcd: { managed: { ...LARGER.etcd.managed, image: "etcd:other" } } };
    const changed = running(other, { sets, pods: podsOfSets(sets), ...volumes("2Gi", "2Gi", "2Gi") });
    expect(etcdOf(changed)).toEqual({ quotaGiB: expect.closeTo(4), outdated: 3 });
  });

  test("is unchanged while the volume of a replaced member grows", () => {
    const sets = setsOf(running(LARGER));
    const grown = running(LARGER, { sets, pods: podsOfSets(sets), ...volumes("4Gi", "4Gi", "2Gi") });
    expect(etcdOf(grown)).toEqual({ quotaGiB: expect.closeTo(4), outdated: 0 });
  });
});

describe("volumes that are being deleted with an earlier cluster", () => {
  const gone = { apiVersion: "pika.io/v1alpha1", kind: "PikaCluster", name: "demo", uid: "uid-0" };
  const claim = (over: object) => ({
    metadata: {
      name: "data-demo-nodes-0",
      creationTimestamp: "2025-01-01T00:00:00Z",
      labels: { "app.kubernetes.io/component": "node" },
      annotations: { "pika.io/cluster-id": "a".repeat(32) },
      ...over,
    },
  });

  test.each([
    ["are owned by the deleted cluster, but not yet terminating", { ownerReferences: [gone] }],
    ["are terminating", { deletionTimestamp: "2026-01-02T03:04:06Z" }],
  ])("make a new cluster wait instead of adopting them: the volumes %s", (_, over) => {
    const observation = observe({}, { claims: [claim(over)] as never });
    const unnamed = { ...observation, live: { ...observation.live, status: {} } };
    expect(plan(unnamed).clusterId).toBeUndefined();
    expect(reasonOf(unnamed)).toEqual(["Wait", "WaitingForVolumes"]);
    // Even a new cluster with the same id must not conclude from these volumes that its metadata already exists.
    const named = { ...observation, live: { ...observation.live, status: { clusterID: "a".repeat(32) } } };
    const config = plan(named).children.find(({ resource }) => resource.kind === "ConfigMap");
    expect(config?.object.data).toEqual({ PIKA_NEW_CLUSTER_ID: "a".repeat(32), PIKA_RAISE_HELD_LEVEL: "true" });
  });

  test("do not include the volumes that the current PikaCluster owns", () => {
    const own = claim({ ownerReferences: [{ ...gone, uid: "uid-1" }] });
    const observation = observe({}, { claims: [own] as never });
    expect(plan({ ...observation, live: { ...observation.live, status: {} } }).clusterId).toBe("a".repeat(32));
  });
});

test.each([
  ["", "is empty"],
  ["secret\n", "has a line break"],
])("an admin password that was edited to %j is refused and not sent to the managers", (password, fault) => {
  const now = running({}, { adminSecret: base64(password) });
  expect(chooseBlocker(plan(now).outcomes)).toMatchObject({ kind: "Wait", reason: "SecretInvalid" });
  expect(JSON.stringify(chooseBlocker(plan(now).outcomes))).toContain(`password in Secret demo-admin`);
  expect(JSON.stringify(chooseBlocker(plan(now).outcomes))).toContain(fault);
  expect(plan(now).desired).toBeUndefined();
});

test("with a refused spec, a running cluster gets only certificate renewals and PodDisruptionBudget updates", () => {
  const now = running(
    { featureLevel: "99" },
    { manager: leads(3, { slots: { total: 8, withLeader: 8, underReplicated: 1, lost: 0 } }) },
  );
  const late = { ...now, nowMs: now.nowMs + 60 * 86_400_000 };
  const made = plan(late);
  expect(chooseBlocker(made.outcomes)).toMatchObject({ kind: "Fail", reason: "NotSupported" });
  expect(made.certificates?.steps.map(({ role }) => role)).toEqual(["etcd", "manager", "node", "operator"]);
  expect(new Set(made.children.map(({ resource }) => resource.kind))).toEqual(new Set(["PodDisruptionBudget"]));
  const budget = made.children.find(({ object }) => object.metadata.name === "demo-nodes");
  expect(budget?.object.spec).toMatchObject({ maxUnavailable: 0 });
  expect(made).toMatchObject({ desired: undefined, spread: undefined, update: undefined, claims: [], removals: [] });
});

test("with another cluster's volume present, only certificates and PodDisruptionBudgets are updated", () => {
  const metadata = { name: "data-demo-nodes-7", annotations: { "pika.io/cluster-id": "a".repeat(32) } };
  const now = running({}, { claims: [{ metadata }] as never });
  const made = plan({ ...now, nowMs: now.nowMs + 60 * 86_400_000 });
  expect(chooseBlocker(made.outcomes)).toMatchObject({ kind: "Wait", reason: "AdoptionMismatch" });
  expect(made.certificates?.steps).toHaveLength(4);
  expect(new Set(made.children.map(({ resource }) => resource.kind))).toEqual(new Set(["PodDisruptionBudget"]));
  expect(made).toMatchObject({ desired: undefined, spread: undefined, update: undefined, claims: [], removals: [] });
});

test("a new cluster with a refused spec gets no child objects", () => {
  for (const over of [{ clusterSecret: undefined, adminSecret: undefined }, {}]) {
    const made = plan(observe({ featureLevel: "99" }, over));
    expect(made).toMatchObject({ blueprint: undefined, certificates: undefined, children: [] });
    expect(chooseBlocker(made.outcomes)).toMatchObject({ kind: "Fail", reason: "NotSupported" });
  }
});

test("if the managers have a newer generation of the spec than the operator's cache, the plan only renews certificates", () => {
  const now = running();
  const { manager, live } = now;
  if (manager.kind === "Unavailable") throw new Error("a manager leads");
  const cluster = {
    ...manager.cluster,
    owner: live.metadata.uid ?? "",
    generation: (live.metadata.generation ?? 0) + 1,
  };
  const late = { ...now, manager: { ...manager, cluster } };
  expect(reasonOf(late)).toEqual(["Retry", "Outdated"]);
  expect(plan(late)).toMatchObject({ children: [], desired: undefined, update: undefined, claims: [] });
  expect(plan({ ...late, nowMs: late.nowMs + 60 * 86_400_000 }).certificates?.steps).toHaveLength(4);
});

test("spec.featureLevel is sent to the managers", () => {
  expect(plan(running()).desired).toBeUndefined();
  expect(plan(running({ featureLevel: "8" })).desired?.spec).toMatchObject({ featureLevel: 8 });
});

test.each<[string, object, object | undefined]>([
  ["is sent as it is", { failover: { replaceAfterSeconds: 60 } }, { replaceAfterSeconds: 60 }],
  ["is left to the managers' default", {}, undefined],
  ["turns replacement off with 0", { failover: { replaceAfterSeconds: 0 } }, { isReplacementOff: true }],
  [
    "is turned off during a suspension",
    { failover: { replaceAfterSeconds: 60 }, suspend: true },
    { isReplacementOff: true },
  ],
  ["is turned off during a suspension, also by default", { suspend: true }, { isReplacementOff: true }],
])("`replaceAfterSeconds` %s", (_, spec, sent) => {
  expect(plan(running(spec)).desired?.spec.failover).toEqual(
    sent && { mode: "Automatic", detectionSeconds: 2, ...sent },
  );
});

test("a rollback holds the feature level until a manager of the earlier version leads", () => {
  const planLimit = (version: string, maxFeatureLevel: number) => {
    const manager = leads(3, { featureLevel: 8, maxFeatureLevel });
    return plan({ ...running({ version }), manager }).desired?.spec.featureLevel;
  };
  expect([planLimit("0.8.0", 9), planLimit("0.8.0", 8), planLimit("0.9.0", 9)]).toEqual([8, undefined, undefined]);
});

test("nodes.config.compression becomes a node flag only if it is set", () => {
  const planOf = (config: Record<string, string>) => plan(running({ nodes: { replicas: 3, config } }));
  expect(planOf({}).blueprint?.nodeFlags).toEqual({});
  expect(planOf({ compression: "zstd" }).blueprint?.nodeFlags).toEqual({ compression: "zstd" });
  const refusal = chooseBlocker(planOf({ compression: "gzip" }).outcomes);
  expect(refusal?.message).toMatch(/^spec.nodes.config.compression .*lz4.*zstd/);
});
