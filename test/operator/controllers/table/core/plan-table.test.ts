import { describe, expect, test } from "vitest";
import type { Finding } from "../../../../../node/meta/api/findings-api.ts";
import type { NodeReply, TableReply } from "../../../../../node/meta/api/manager-api.ts";
import { tableSpec } from "../../../../../operator/api/v1alpha1/pika-table.ts";
import { eventsOfTable } from "../../../../../operator/controllers/status/core/status-events.ts";
import { listBindings } from "../../../../../operator/controllers/table/core/plan-binding.ts";
import { planTable } from "../../../../../operator/controllers/table/core/plan-table.ts";
import type { LiveTable, TableObservation } from "../../../../../operator/controllers/table/core/table-observation.ts";
import { reportTable } from "../../../../../operator/controllers/table/core/table-status.ts";
import { withTransitionTimes } from "../../../../../operator/kube/core/status-change.ts";
import {
  base64,
  CLUSTER_ID,
  hashPassword,
  leads,
  memberReply,
  NOW_MS,
  observe,
  tableWith,
  withFindings,
} from "../../../../support/operator/cluster-observations.ts";
import { tableStatusOf } from "../../../../support/operator/reconciles.ts";

const live = (name: string, spec: object, created = "2026-01-01T00:00:00Z"): LiveTable => ({
  metadata: { namespace: "team", name, uid: `uid-${name}`, generation: 2, creationTimestamp: created },
  spec: { clusterRef: { name: "demo" }, ...spec },
});

function observeTable(spec: object = {}, over: Partial<TableObservation> = {}): TableObservation {
  const table = live("orders", spec);
  return {
    live: table,
    spec: tableSpec.parse(table.spec),
    cluster: observe({ nodes: { replicas: 3 } }).live,
    siblings: [table],
    password: undefined,
    manager: { kind: "Leads", status: leads(3).status, clusterId: CLUSTER_ID, tables: [], nodes: [] },
    clusterDomain: "cluster.local",
    nowMs: NOW_MS,
    ...over,
  };
}

function managerWith(tables: readonly TableReply[], nodes: readonly NodeReply[] = [], previous?: readonly Finding[]) {
  return withFindings(
    { kind: "Leads" as const, status: leads(3).status, clusterId: CLUSTER_ID, tables, nodes },
    previous,
  );
}

const plan = (observation: TableObservation) => planTable(observation, hashPassword);
const findBindingFault = (observation: TableObservation) => listBindings(observation, plan(observation))[0]?.fault;

test.each<[string, object, Partial<TableObservation>, string, string]>([
  [
    "two nodes for a consistent table",
    { consistency: "Consistent" },
    { cluster: observe({ nodes: { replicas: 2 } }).live },
    "Wait",
    "InsufficientCapacity",
  ],
  ["a quota of zero bytes", { quota: { maxBytes: "0" } }, {}, "Fail", "InvalidSpec"],
  ["no cluster", {}, { cluster: undefined }, "Wait", "ClusterNotFound"],
  ["no Secret", { passwordSecretRef: { name: "s", key: "k" } }, {}, "Wait", "SecretNotFound"],
  [
    "a Secret without the password's key",
    { passwordSecretRef: { name: "s", key: "k" } },
    { password: { other: "" } },
    "Wait",
    "SecretNotFound",
  ],
  [
    "a password with a trailing newline",
    { passwordSecretRef: { name: "s", key: "k" } },
    { password: { k: base64("p\n") } },
    "Wait",
    "SecretInvalid",
  ],
  [
    "a password that is not UTF-8",
    { passwordSecretRef: { name: "s", key: "k" } },
    { password: { k: Buffer.from([0xff, 0xfe]).toString("base64") } },
    "Wait",
    "SecretInvalid",
  ],
  ["more replicas than nodes", { replicas: 4 }, {}, "Wait", "InsufficientCapacity"],
  [
    "no node for a follower",
    { minInSyncReplicas: 1 },
    { cluster: observe({ nodes: { replicas: 1 } }).live },
    "Wait",
    "InsufficientCapacity",
  ],
  [
    "the managers do not have the cluster's spec yet",
    {},
    {
      manager: {
        kind: "Leads",
        status: leads(3).status,
        clusterId: CLUSTER_ID,
        isUndeclared: true,
        tables: [],
        nodes: [],
      },
    },
    "Retry",
    "Applying",
  ],
  ["no manager", {}, { manager: { kind: "Unavailable", message: "m" } }, "Retry", "ManagerUnavailable"],
  [
    "an older PikaTable with the same tableName",
    { tableName: "t" },
    { siblings: [live("first", { tableName: "t" }, "2025-01-01T00:00:00Z")] },
    "Wait",
    "Conflict",
  ],
])("a blocked table reports the blocker and is not sent to the managers: %s", (_, spec, over, kind, reason) => {
  expect(plan(observeTable(spec, over)).blocker).toMatchObject({ kind, reason });
  expect(plan(observeTable(spec, over)).desired).toBeUndefined();
});

test("a PikaTable that conflicts with an older one becomes Stalled after a minute, until the older one is deleted", () => {
  const older = live("first", { tableName: "orders" }, "2025-01-01T00:00:00Z");
  let table = live("orders", {});
  const stateAt = (seconds: number, sibling: LiveTable): string | undefined => {
    const nowMs = NOW_MS + seconds * 1000;
    const nodes = [memberReply("demo-nodes-0", { lastSyncMs: nowMs })];
    const manager = { kind: "Leads", status: leads(3).status, clusterId: CLUSTER_ID, tables: [], nodes } as const;
    const observation = observeTable({}, { live: table, siblings: [sibling, table], manager, nowMs });
    const status = tableStatusOf(observation, plan(observation));
    table = { ...table, status: withTransitionTimes(table.status, status, nowMs) };
    return status.conditions?.[1]?.type;
  };
  expect([0, 58, 61, 70].map((seconds) => stateAt(seconds, older))).toEqual([
    "Reconciling",
    "Reconciling",
    "Stalled",
    "Stalled",
  ]);
  expect(stateAt(80, { ...older, metadata: { ...older.metadata, deletionTimestamp: "now" } })).toBe("Reconciling");
});

test("a waiting table becomes Stalled after the cluster's progress deadline, counted from the last edit", () => {
  const typesAfter = (progressDeadlineSeconds: number, observedGeneration = 2, lastSyncMs = 0) => {
    const observation = observeTable(
      { replicas: 4 },
      {
        cluster: observe({ nodes: { replicas: 3 }, progressDeadlineSeconds }).live,
        manager: {
          kind: "Leads",
          status: leads(3).status,
          clusterId: CLUSTER_ID,
          tables: [],
          nodes: [memberReply("demo-nodes-0", { lastSyncMs })],
        },
      },
    );
    const why = { status: "True", reason: "r", message: "m" } as const;
    const since = { ...why, observedGeneration, lastTransitionTime: "2026-01-02T03:04:00Z" };
    const live = { ...observation.live, status: { conditions: [{ type: "Reconciling", ...since }] } };
    const waiting = { ...observation, live };
    return tableStatusOf(waiting, plan(waiting)).conditions?.map(({ type }) => type);
  };
  expect(typesAfter(30)).toContain("Stalled");
  expect(typesAfter(30, 1)).toContain("Reconciling");
  expect(typesAfter(300)).toContain("Reconciling");
  expect(typesAfter(30, 2, Date.parse("2026-01-02T03:04:45Z"))).toContain("Reconciling");
});

test("a table of a suspended cluster is Ready with reason Suspended, even if it had long been Reconciling", () => {
  const manager = { kind: "Unavailable", reason: "Suspended", message: "its PikaCluster is suspended" } as const;
  const observation = observeTable({}, { manager, cluster: observe({ nodes: {}, suspend: true }).live });
  const since = {
    status: "True",
    reason: "Suspended",
    message: "m",
    lastTransitionTime: "2025-01-01T00:00:00Z",
  } as const;
  const conditions = [{ type: "Reconciling", ...since, observedGeneration: 2 }];
  const waiting = { ...observation, live: { ...observation.live, status: { conditions } } };
  expect(tableStatusOf(waiting, plan(waiting)).conditions).toMatchObject([
    {
      type: "Ready",
      status: "True",
      reason: "Suspended",
      message: "its PikaCluster is suspended; the data is kept",
    },
  ]);
  expect(plan(waiting).desired).toBeUndefined();
});

test("a Spread table without `leaders` stays Spread, also if the managers lose it, and its status says so", () => {
  const { desired } = plan(observeTable({ leaders: "Spread" }));
  const known = tableWith({ total: 64, withLeader: 64, underReplicated: 0, lost: 0 }, desired);
  const existing = observeTable({}, { manager: managerWith([known]) });
  expect(plan(existing)).toMatchObject({ isApplied: true, desired: undefined });
  const { status } = reportTable(existing, plan(existing));
  expect(status.leaders).toBe("Spread");
  expect(plan(observeTable({}, { live: { ...existing.live, status } })).desired).toEqual(desired);
});

test("a table is sent to the manager once, with its password hash and a request to adopt an existing table", () => {
  const spec = { slots: 16, replicas: 2, passwordSecretRef: { name: "s", key: "k" } };
  const first = plan(observeTable(spec, { password: { k: base64("p") } }));
  expect(first.desired).toEqual({
    owner: "uid-orders",
    generation: 2,
    adopt: CLUSTER_ID,
    spec: {
      slots: 16,
      replicas: 2,
      consistency: "Asynchronous",
      clientRouting: "Forward",
      passwordHashes: ["hash of p"],
      leaders: "Together",
    },
  });
  const slots = { total: 16, withLeader: 16, underReplicated: 0, lost: 0 };
  const known = {
    name: "orders",
    ...first.desired,
    replicas: 2,
    slots,
    isReady: true,
    findings: [],
  } as unknown as TableReply;
  const observation = observeTable(spec, {
    password: { k: base64("p") },
    manager: managerWith([known]),
  });
  expect(plan(observation)).toMatchObject({ desired: undefined, blocker: undefined });
  expect(tableStatusOf(observation, plan(observation))).toMatchObject({
    observedGeneration: 2,
    replicas: 2,
    slots: { summary: "16/16" },
    address: "demo.team.svc.cluster.local:6379",
    conditions: expect.arrayContaining([expect.objectContaining({ type: "Ready", status: "True" })]),
  });
  const seeing = (state: "restoring" | "restored", keys: number, status = {}) => {
    const manager = { ...observation.manager, tables: [{ ...known, keys, restore: { state } }] };
    const seen = { ...observation, manager, live: { ...observation.live, status } };
    return tableStatusOf(seen, plan(seen));
  };
  // During a restore, the key count is 1 for the restore's journal. The status must drop that count as soon as the restore ends.
  expect(seeing("restored", 5000, seeing("restoring", 1)).keys).toBe(5000);
  const rotated = { ...observation, password: { k: base64("q") } };
  expect(plan(rotated).desired?.spec.passwordHashes).toEqual(["hash of q"]);
});

test("during a suspension, a table's status shows no slot with a leader once the cluster's nodes have stopped", () => {
  const slotsOf = (suspend: boolean, status: object = {}) => {
    const { live: cluster } = observe({ suspend });
    const stopped = {
      observedGeneration: cluster.metadata.generation ?? 0,
      slots: { total: 8, withLeader: 0 },
      nodes: { ready: 0 },
    };
    const message = "its PikaCluster is suspended";
    const observation = observeTable(
      {},
      {
        cluster: { ...cluster, status: { ...cluster.status, ...stopped, ...status } },
        manager: suspend
          ? { kind: "Unavailable", reason: "Suspended", message }
          : { kind: "Unavailable", message: "m" },
      },
    );
    const known = { total: 4, withLeader: 4, underReplicated: 0, migrating: 0, summary: "4/4" };
    const waiting = { ...observation, live: { ...observation.live, status: { slots: known } } };
    return tableStatusOf(waiting, plan(waiting)).slots;
  };
  expect(slotsOf(true)).toEqual({ total: 4, withLeader: 0, underReplicated: 4, migrating: 0, summary: "0/4" });
  expect(slotsOf(true, { slots: { total: 8, withLeader: 8 } })).toMatchObject({ summary: "4/4" });
  expect(slotsOf(false)).toMatchObject({ summary: "4/4" });
  // The cluster's counts of slots are older than its first table, and its nodes still run.
  const slots = { total: 0, withLeader: 0 };
  expect(slotsOf(true, { slots, nodes: { ready: 3 } })).toMatchObject({ summary: "4/4" });
  expect(slotsOf(true, { slots, observedGeneration: 0 })).toMatchObject({ summary: "4/4" });
  expect(slotsOf(true, { slots })).toMatchObject({ summary: "0/4" });
});

test("a table password with a leading BOM or a trailing blank is used unchanged, and sets PasswordDoubtful", () => {
  const reconcile = (password: string) => {
    const observation = observeTable(
      { passwordSecretRef: { name: "s", key: "k" } },
      { password: { k: base64(password) } },
    );
    const planned = plan(observation);
    const doubtful = tableStatusOf(observation, planned).conditions?.find(({ type }) => type === "PasswordDoubtful");
    return { hashes: planned.desired?.spec.passwordHashes, message: doubtful?.message };
  };
  expect(reconcile("\uFEFFp")).toEqual({
    hashes: [hashPassword("\uFEFFp")],
    message: expect.stringMatching(
      /^spec\.passwordSecretRef: the value of k in Secret s begins with a byte-order mark/,
    ),
  });
  expect(reconcile("p ")).toEqual({
    hashes: [hashPassword("p ")],
    message: expect.stringMatching(/ends with a blank/),
  });
  expect(reconcile("p")).toEqual({ hashes: [hashPassword("p")], message: undefined });
});

test("minInSyncReplicas 1 implies two replicas, so that a scale-in to one node cannot remove the follower", () => {
  const specs = [{}, { minInSyncReplicas: 1 }, { minInSyncReplicas: 1, replicas: 3 }];
  expect(specs.map((spec) => plan(observeTable(spec)).desired?.spec.replicas)).toEqual([null, 2, 3]);
});

test("a table with a single replica reports AvailabilityAtRisk even while it is healthy", () => {
  const riskOf = (replicas: number) => {
    const slots = { total: 64, withLeader: 64, underReplicated: 0, lost: 0 };
    const known = {
      name: "orders",
      ...plan(observeTable()).desired,
      replicas,
      slots,
      isReady: true,
      findings: [] as TableReply["findings"],
    } as TableReply;
    const now = observeTable({}, { manager: managerWith([known]) });
    return tableStatusOf(now, plan(now)).conditions?.find(({ type }) => type === "AvailabilityAtRisk")?.reason;
  };
  expect([riskOf(1), riskOf(2)]).toEqual(["SingleReplica", undefined]);
});

test.each([
  ["one manager", { manager: { replicas: 1 } }, {}, "SingleManager"],
  ["one etcd member", { etcd: { managed: { replicas: 1 } } }, {}, "SingleEtcdMember"],
  ["one manager, if it is consistent", { manager: { replicas: 1 } }, { consistency: "Consistent" }, undefined],
])("AvailabilityAtRisk of a healthy table in a cluster with %s", (_, cluster, spec, reason) => {
  const slots = { total: 64, withLeader: 64, underReplicated: 0, lost: 0 };
  const { desired } = plan(observeTable(spec));
  const known = { name: "orders", ...desired, replicas: 3, slots, isReady: true } as TableReply;
  const now = observeTable(spec, { cluster: observe({ nodes: {}, ...cluster }).live, manager: managerWith([known]) });
  const { conditions } = tableStatusOf(now, plan(now));
  expect(conditions?.find(({ type }) => type === "AvailabilityAtRisk")?.reason).toBe(reason);
});

test("a table whose cluster is not in its namespace says that it must be", () => {
  const now = observeTable({}, { cluster: undefined });
  const ready = tableStatusOf(now, plan(now)).conditions?.find(({ type }) => type === "Ready");
  expect(ready?.message).toMatch(
    /no PikaCluster demo in namespace team\. A PikaTable must be in the namespace .*deliverTo/,
  );
});

test.each([{ leaders: "Together" }, { placement: { zones: ["a"] } }, { minInSyncReplicas: 1 }])(
  "a table's placement and minimum of followers are sent to the managers: %j",
  (spec) => {
    expect(plan(observeTable(spec)).desired?.spec).toMatchObject(spec);
  },
);

function observeConsistent(): TableObservation {
  const spec = { consistency: "Consistent", minInSyncReplicas: 1 };
  return observeTable(spec);
}

test("the managers choose the default replica count of a consistent table", () => {
  expect(plan(observeConsistent()).desired?.spec).toMatchObject({ consistency: "Consistent", replicas: null });
});

test("a table reports a change of its consistency mode, or the loss of a majority, with a condition reason and one event", () => {
  let observation = observeConsistent();
  const { desired } = plan(observation);
  const slots = { total: 64, withLeader: 64, underReplicated: 0, lost: 0 };
  const reconcile = (over: Partial<TableReply>) => {
    const known = {
      name: "orders",
      ...desired,
      replicas: 3,
      slots,
      isReady: true,
      findings: [],
      ...over,
    } as TableReply;
    const now: TableObservation = {
      ...observation,
      manager: managerWith([known]),
    };
    const status = withTransitionTimes(now.live.status, tableStatusOf(now, plan(now)), now.nowMs);
    observation = { ...now, live: { ...now.live, status } };
    const reasons = ["Ready", "Available"].map((name) => status.conditions?.find(({ type }) => type === name)?.reason);
    return [...reasons, ...eventsOfTable(now.live.status, status).map(({ type, reason }) => `${type} ${reason}`)];
  };
  const lost = { isReady: false, slots: { ...slots, withLeader: 0, underReplicated: 64, withoutMajority: 64 } };
  // While the nodes start for the first time, a missing majority is no incident.
  expect(reconcile(lost)).toEqual(["WaitingForLeaders", "WaitingForLeaders"]);
  reconcile({});
  expect(reconcile({ presentConsistency: "Asynchronous", mode: "Asynchronous", nextMode: "Consistent" })).toEqual([
    "ChangingConsistency",
    "AllSlotsLed",
    "Normal ChangingConsistency",
  ]);
  expect(reconcile(lost)).toEqual(["MajorityLost", "MajorityLost", "Warning MajorityLost"]);
  expect(reconcile(lost)).toEqual(["MajorityLost", "MajorityLost"]);
  expect(reconcile({})).toEqual(["Ready", "AllSlotsLed", "Normal MajorityRestored", "Normal Ready"]);
});

test("the status updates the count of migrating slots only when moves begin or end", () => {
  let observation = observeTable();
  const { desired } = plan(observation);
  const reported = [0, 2, 5, 0].map((migrating) => {
    const slots = { total: 64, withLeader: 64, underReplicated: 0, lost: 0, migrating };
    const known = {
      name: "orders",
      ...desired,
      replicas: 2,
      slots,
      isReady: true,
      findings: [] as TableReply["findings"],
    } as TableReply;
    const now: TableObservation = {
      ...observation,
      manager: managerWith([known]),
    };
    const status = withTransitionTimes(now.live.status, tableStatusOf(now, plan(now)), now.nowMs);
    observation = { ...now, live: { ...now.live, status } };
    return status.slots?.migrating;
  });
  expect(reported).toEqual([0, 2, 2, 0]);
});

test("a Together table that nearly fills its leader's disk emits one event, and the reported percentage changes only in steps", () => {
  let observation = observeTable({ leaders: "Together" });
  const events: string[] = [];
  let previous: readonly Finding[] = [];
  const reconcile = (load: object | undefined, table: object = {}) => {
    const slots = { total: 64, withLeader: 64, underReplicated: 0, lost: 0 };
    const known = {
      id: 1,
      name: "orders",
      spec: { slots: 64, passwordHashes: [] },
      replicas: 2,
      slots,
      findings: [],
      isTogether: true,
      bytes: 6e9,
      ...table,
    };
    const nodes = [memberReply("n0", { load: load ? ({ tables: [[1, 1, 1]], ...load } as never) : null })];
    const manager = managerWith([known as unknown as TableReply], nodes, previous);
    previous = manager.tables[0]?.findings ?? [];
    const now = { ...observation, manager };
    const { status, notices } = reportTable(now, plan(now));
    for (const { type, reason } of eventsOfTable(now.live.status, status, notices))
      if (type === "Warning") events.push(reason);
    observation = { ...now, live: { ...now.live, status } };
    return status.conditions?.find(({ type }) => type === "NodeNearlyFull")?.message;
  };
  const disk = (percent: number) => ({ diskBytes: percent * 1e8, roomBytes: (100 - percent) * 1e8 });
  expect([reconcile(disk(79)), reconcile(disk(90), { bytes: 1e6 }), reconcile({ diskBytes: 9e9 })]).toEqual([
    undefined,
    undefined,
    undefined,
  ]);
  const reported = reconcile(disk(81));
  expect(reported).toMatch(/^n0 .* 80 % of its disk: enlarge .*storage.size.*leaders: Spread$/);
  expect([reconcile(disk(84)), reconcile(undefined)]).toEqual([reported, reported]);
  expect([reconcile(disk(91)), reconcile(disk(75))].map((message) => /\d+ %/.exec(message ?? "")?.[0])).toEqual([
    "90 %",
    "75 %",
  ]);
  expect(reconcile(disk(69))).toBeUndefined();
  expect(reconcile({ ...disk(1), thread: { busyPercent: 95, mainTable: 2 } })).toBeUndefined();
  expect(reconcile({ ...disk(1), thread: { busyPercent: 95, mainTable: 1 } })).toContain("its one thread is busy");
  expect(events).toEqual(["DiskNearlyFull", "ThreadNearlyFull"]);
});

test.each([
  ["demo-admin", "own", "InvalidSpec"],
  ["demo-tls-clients", "own", "InvalidSpec"],
  ["app", "demo-admin", "InvalidSpec"],
  ["app", "demo-secret", "InvalidSpec"],
  ["app", "root", "InvalidSpec"],
  ["app", "own", undefined],
  ["", "root", undefined],
])(
  "a connection Secret must not overwrite or leak one of the cluster's Secrets: name %j, password from %s, %s",
  (connectionSecret, name, reason) => {
    const cluster = observe({ nodes: {}, auth: { adminSecretRef: { name: "root", key: "k" } } }).live;
    const observation = observeTable({ connectionSecret, passwordSecretRef: { name, key: "k" } }, { cluster });
    expect(findBindingFault(observation)?.reason).toBe(reason);
  },
);

test("a node's full disk makes a table unready only if that node leads slots of the table", () => {
  const slots = { total: 64, withLeader: 64, underReplicated: 0, lost: 0 };
  const known = {
    id: 1,
    name: "orders",
    ...plan(observeTable()).desired,
    replicas: 2,
    slots,
    isReady: true,
    findings: [] as TableReply["findings"],
  };
  const reasonsWithLeaderOf = (table: number) => {
    const load = { tables: [[table, 0, 0]], disk: { state: "Full" } } as unknown as NodeReply["load"];
    const nodes = [memberReply("n", { leads: 64, load })];
    const tables = [known as TableReply];
    const now = observeTable({}, { manager: managerWith(tables, nodes) });
    const { conditions = [] } = tableStatusOf(now, plan(now));
    return conditions.filter(({ type }) => type === "Ready" || type === "Available").map(({ reason }) => reason);
  };
  expect(reasonsWithLeaderOf(1)).toEqual(["DiskFull", "DiskFull"]);
  expect(reasonsWithLeaderOf(2)).toEqual(["Ready", "AllSlotsLed"]);
});

test("a connection Secret cannot expose the credentials of the cluster's archive", () => {
  const { live: cluster } = observe({
    nodes: {},
    backup: { url: "s3://bucket", credentialsSecretRef: { name: "s3" } },
  });
  const spec = { connectionSecret: "leak", passwordSecretRef: { name: "s3", key: "AWS_SECRET_ACCESS_KEY" } };
  expect(findBindingFault(observeTable(spec, { cluster }))).toMatchObject({ kind: "Fail", reason: "InvalidSpec" });
});

describe("spec.replication", () => {
  const slots = { total: 64, withLeader: 64, underReplicated: 0, lost: 0 };
  const stored = tableWith(slots, {
    owner: "uid-orders",
    generation: 2,
    spec: plan(observeTable()).desired?.spec as TableReply["spec"],
  });

  function observeAt(spec: object, levels: { featureLevel: number; maxFeatureLevel: number }, known = stored) {
    const manager = managerWith([known]);
    return observeTable(spec, { manager: { ...manager, status: { ...manager.status, ...levels } } });
  }

  test.each([{}, { consistency: "Asynchronous" }, { replication: "Asynchronous" }, { replication: "Synchronous" }])(
    "managers of 0.7.0, which would drop the field, count as having the spec %j",
    (spec) => {
      const made = plan(observeAt(spec, { featureLevel: 7, maxFeatureLevel: 7 }));
      expect(made).toMatchObject({ desired: undefined, blocker: undefined, isApplied: true });
    },
  );

  test("the same generation is sent again with the field, once the leading manager stores it", () => {
    const made = plan(observeAt({ replication: "Asynchronous" }, { featureLevel: 7, maxFeatureLevel: 8 }));
    expect(made.desired).toMatchObject({ generation: 2, spec: { replication: "Asynchronous" } });
  });

  test("a table is not ready while it becomes synchronous", () => {
    const known = { ...stored, mode: "Asynchronous", nextMode: "Synchronous", isReady: false } as const;
    expect(plan(observeAt({}, { featureLevel: 8, maxFeatureLevel: 8 }, known)).blocker).toMatchObject({
      reason: "ChangingConsistency",
      message: expect.stringContaining("from Asynchronous to Synchronous"),
    });
  });
});
