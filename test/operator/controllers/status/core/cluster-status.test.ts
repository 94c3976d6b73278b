/** Tests the conditions and numbers in a PikaCluster's status. plan-cluster.test.ts covers what decides `Ready`. */

import { describe, expect, test } from "vitest";
import type { NodeReply, StatusReply } from "../../../../../node/meta/api/manager-api.ts";
import { planCluster } from "../../../../../operator/controllers/cluster/core/plan-cluster.ts";
import type { Claim, ClusterObservation } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { chooseBlocker } from "../../../../../operator/controllers/core/task.ts";
import { reportCluster } from "../../../../../operator/controllers/status/core/cluster-status.ts";
import { judgeMemory } from "../../../../../operator/controllers/status/core/judge-memory.ts";
import { eventsOfCluster } from "../../../../../operator/controllers/status/core/status-events.ts";
import { makeFinding } from "../../../../../operator/diagnosis/finding.ts";
import { withTransitionTimes } from "../../../../../operator/kube/core/status-change.ts";
import { nodeSetName } from "../../../../../operator/resources/child-names.ts";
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

const fresh = { clusterId: "f".repeat(32), clusterSecret: base64("new"), adminSecret: base64("new") };

function reconcile(observation: ClusterObservation) {
  const plan = planCluster({ observation, settings, fresh, hashPassword });
  const blocker = chooseBlocker(plan.outcomes);
  const { status, notices } = reportCluster({ observation, plan, settings, blocker });
  const condition = (type: string) => {
    const found = status.conditions?.find((one) => one.type === type);
    return found && `${found.status} ${found.reason}: ${found.message}`;
  };
  return { status, notices, plan, condition };
}

const behind = (config: string[], credentials: string[]): Partial<StatusReply> => ({ behind: { config, credentials } });

describe("live options", () => {
  test("keep the cluster Updating until the managers and all nodes have them, and restart no pod", () => {
    const edited = { nodes: { config: { maxClients: 5, fsync: "always" } } };
    const reported = reconcile(observe(edited, { manager: leads(3) }));
    expect(reported.plan.desired?.spec.nodeConfig).toEqual({ maxClients: "5", fsync: "always" });
    expect(reported.plan.blueprint?.nodeFlags).toEqual({});
    expect(reported.condition("Updating")).toMatch(/^True ApplyingOptions: sending the new node options/);
    const waiting = reconcile(observe({}, { manager: leads(3, behind(["demo-nodes-1"], [])) }));
    expect(waiting.plan.desired).toBeUndefined();
    expect(waiting.condition("Updating")).toMatch(/^True ApplyingOptions: .*demo-nodes-1/);
    expect(reconcile(observe({}, { manager: leads(3, behind([], [])) })).condition("Updating")).toBeUndefined();
  });

  test("are not resent to the managers while they are unchanged, and removing them sends an empty config", () => {
    const knows = (nodeConfig: Readonly<Record<string, string>>) => {
      const manager = leads(3);
      const spec = { nodes: 3, adminPasswordHashes: ["hash of password of admin"], nodeConfig };
      return { ...manager, cluster: { ...manager.cluster, spec } };
    };
    const spec = { nodes: { config: { maxClients: 5 } } };
    expect(reconcile(observe(spec, { manager: knows({ maxClients: "5" }) })).plan.desired).toBeUndefined();
    expect(reconcile(observe({}, { manager: knows({ maxClients: "5" }) })).plan.desired?.spec.nodeConfig).toEqual({});
  });

  test("keep the cluster from being Ready until all nodes have applied them", () => {
    const pods = [...readyPods("etcd", 3), ...readyPods("manager", 3), ...readyPods("node", 3)];
    const { condition } = reconcile(
      observe({ update: { paused: true } }, { pods, manager: leads(3, behind(["demo-nodes-1"], [])) }),
    );
    expect(condition("Reconciling")).toMatch(/^True Applying: demo-nodes-1 has not applied/);
  });
});

describe("a component that is not running", () => {
  const ready = (status: "True" | "False" | "Unknown", reason: string) => {
    const conditions = [{ type: "Ready", status, reason, message: "", observedGeneration: 1 }];
    const { live } = observe();
    return { live: { ...live, status: { ...live.status, conditions } } };
  };
  const words = (over: Partial<ClusterObservation>, spec: object = {}) => {
    const { status } = reconcile(observe(spec, over));
    return status.conditions?.map((one) => `${one.type} ${one.status} ${one.reason}`);
  };
  const etcd = { pods: readyPods("etcd", 3) };
  const led = leads(3, { slots: { total: 8, withLeader: 0, underReplicated: 8, lost: 0 } });
  const all = { pods: [...etcd.pods, ...readyPods("manager", 3), ...readyPods("node", 3)], manager: led };

  test.each<[string, Partial<ClusterObservation>, string]>([
    ["etcd", {}, "WaitingForEtcd"],
    ["managers", etcd, "WaitingForManagers"],
    ["slot leaders", all, "WaitingForLeaders"],
  ])("is reported as a wait, not a failure, while a cluster starts or resumes: %s", (_, over, reason) => {
    for (const before of [{}, ready("Unknown", "WaitingForEtcd"), ready("True", "Suspended")]) {
      const reported = words({ ...before, ...over });
      expect(reported).toEqual(expect.arrayContaining([`Ready Unknown ${reason}`, `Reconciling True ${reason}`]));
      expect(reported?.filter((word) => /Unavailable|WithoutLeader|Behind/.test(word))).toEqual([]);
    }
  });

  test("is reported as a failure if the cluster was ready, or if it is an external etcd", () => {
    expect(words(ready("True", "Ready"))).toContain("Ready False EtcdUnavailable");
    const manager = { kind: "Unavailable", code: "StoreUnavailable", message: "refused" } as const;
    const external = { etcd: { external: { endpoints: ["https://etcd.example:2379"] } } };
    expect(words({ pods: readyPods("manager", 3), manager }, external)).toContain("Ready Unknown EtcdUnavailable");
    // A problem that needs a person, here a missing Secret, takes precedence as the reason of `Ready`.
    const secret = words({}, { auth: { adminSecretRef: { name: "none", key: "k" } } });
    expect(secret).toEqual(
      expect.arrayContaining(["Ready Unknown SecretNotFound", "Available Unknown ManagerUnavailable"]),
    );
  });
});

test("a cache that exceeds the container's memory limit sets MemoryAtRisk, but is not refused", () => {
  const resources = (memory: string) => ({ podTemplate: { resources: { limits: { memory } } } });
  const warned = (nodes: object) => reconcile(observe({ nodes })).condition("MemoryAtRisk");
  expect(warned({ config: { cacheBytes: "1Gi" }, ...resources("1Gi") })).toMatch(
    /^True CacheAboveLimit: spec.nodes.config.cacheBytes is 1Gi: .* limit of 1Gi\. Raise/,
  );
  expect(warned({ config: { cacheBytes: "64Mi" }, ...resources("8Gi") })).toBeUndefined();
  expect(warned({ config: { cacheBytes: "1Gi" } })).toBeUndefined();
  // Without `cacheBytes`, nodes choose a cache size that fits the memory limit.
  expect(warned(resources("256Mi"))).toBeUndefined();
  expect(warned(resources("100Mi"))).toMatch(/^True MemoryLimitLow: /);
});

test("the advised memory limit of a node includes its configured I/O threads", () => {
  const warned = (ioThreads: number, memory: string) => {
    const nodes = { config: { ioThreads }, podTemplate: { resources: { limits: { memory } } } };
    return judgeMemory(observe({ nodes }).spec, settings.nodeOptions)?.message;
  };
  expect(warned(2, "200Mi")).toMatch(/is 200Mi, .* set 240Mi or more$/);
  expect([warned(2, "240Mi"), warned(0, "200Mi")]).toEqual([undefined, undefined]);
});

test("a removed zone without nodes is omitted from the status, so that the status stays within the limit of 16 zones", () => {
  const zones = Array.from({ length: 16 }, (_, i) => ({ name: `zone-${i}` }));
  const metadata = {
    name: nodeSetName("demo", "old"),
    labels: { "pika.io/zone": "old", "app.kubernetes.io/component": "node" },
    annotations: { "pika.io/members": "0" },
  };
  const { status } = reconcile(observe({ nodes: { zones } }, { sets: [{ metadata }] as never, manager: leads(3) }));
  expect(status.nodes?.zones?.map(({ name }) => name).toSorted()).toEqual(zones.map(({ name }) => name).toSorted());
});

describe("CredentialsApplied", () => {
  test.each<[string, Partial<ClusterObservation>, string | undefined]>([
    [
      "all nodes have applied the passwords",
      { manager: leads(3) },
      "True Applied: every node uses the current passwords",
    ],
    [
      "a new admin password is being sent",
      { manager: leads(3), adminSecret: base64("other") },
      "False Applying: sending the new administrator password",
    ],
    [
      "some nodes have not applied the passwords",
      { manager: leads(3, behind([], ["a", "b", "c", "d", "e", "f", "g"])) },
      "False Applying: the passwords are not applied yet on a, b, c, d, e and 2 more",
    ],
    [
      "the cluster secret has too many lines",
      { secretIds: ["1", "2", "3"] },
      "False SecretMalformed: the cluster secret has 3 lines",
    ],
    ["no manager answers", {}, "Unknown WaitingForManagers"],
  ])("says whether all nodes use the current passwords (case: %s)", (_, over, expected) => {
    expect(reconcile(observe({}, over)).condition("CredentialsApplied")).toContain(expected);
  });

  test("is True only if every process that reports its cluster secret uses the current one", () => {
    const reported = (ids: readonly (readonly string[] | undefined)[], leader: readonly string[]) => {
      const manager = leads(2, { secretIds: [...leader] });
      const nodes = manager.nodes.map((node, i) => ({ ...node, ...(ids[i] ? { secretIds: [...ids[i]] } : {}) }));
      return reconcile(observe({ nodes: { replicas: 2 } }, { manager: { ...manager, nodes }, secretIds: ["a", "b"] }));
    };
    const now = ["a", "b"];
    expect(reported([now, now], now).condition("CredentialsApplied")).toMatch(/^True/);
    expect(reported([now, undefined], now).condition("CredentialsApplied")).toMatch(/^True/);
    expect(reported([["b", "a"], now], ["a"]).condition("CredentialsApplied")).toBe(
      "False Applying: the current cluster secret is not in use yet on the leading manager, demo-nodes-0",
    );
  });

  test("is absent while the cluster is suspended", () => {
    expect(reconcile(observe({ suspend: true }, {})).condition("CredentialsApplied")).toBeUndefined();
  });
});

describe("DataAtRisk", () => {
  const reported = {
    type: "DataAtRisk",
    status: "True",
    reason: "SlotsLost",
    message: "3 slots had their data only on a node that is gone",
    lastTransitionTime: "2026-01-01T00:00:00Z",
  } as const;
  const knowing = (spec: object, over: Partial<ClusterObservation>) => {
    const observation = observe(spec, over);
    const live = { ...observation.live, status: { ...observation.live.status, conditions: [reported] } };
    return { before: live.status, after: reconcile({ ...observation, live }).status };
  };
  const lost = (count: number) =>
    leads(3, { slots: { total: 8, withLeader: 8 - count, underReplicated: count, lost: count } });

  test.each<[string, object, Partial<ClusterObservation>]>([
    ["no manager answers", {}, {}],
    ["the cluster is suspended", { suspend: true }, {}],
  ])("keeps its last value and emits no event while %s", (_, spec, over) => {
    const { before, after } = knowing(spec, over);
    expect(after.conditions).toContainEqual(reported);
    expect(eventsOfCluster(before, after).map(({ reason }) => reason)).not.toContain("SlotsLost");
    expect(reconcile(observe(spec, over)).condition("DataAtRisk")).toBeUndefined();
  });

  test("is set only while the leading manager reports lost slots", () => {
    const typesOf = (count: number) => knowing({}, { manager: lost(count) }).after.conditions?.map(({ type }) => type);
    expect(typesOf(0)).not.toContain("DataAtRisk");
    expect(typesOf(2)).toContain("DataAtRisk");
    expect(reconcile(observe({}, { manager: lost(2) })).condition("DataAtRisk")).toMatch(
      /^True SlotsLost: table orders: 2 of 8 slots/,
    );
  });
});

describe("an unfinished update is not reported as done", () => {
  const updating = (reason: string) => ({
    type: "Updating",
    status: "True" as const,
    reason,
    message: "two are left",
    lastTransitionTime: "2026-01-01T00:00:00Z",
  });
  const begun = (reason: string, observation: ClusterObservation) => {
    const nodes = { desired: 3, current: 3, ready: 3, updated: 1, summary: "3/3" };
    const before = { ...observation.live.status, nodes, conditions: [updating(reason)] };
    const after = reconcile({ ...observation, live: { ...observation.live, status: before } }).status;
    expect(after.conditions).toContainEqual(updating(reason));
    const events = eventsOfCluster(before, after).map((one) => one.reason);
    expect(events.filter((reported) => ["Updated", "OptionsApplied"].includes(reported))).toEqual([]);
    return after;
  };

  test.each<[string, object]>([
    ["the spec is invalid", { nodes: { config: { nonsense: 1 } } }],
    ["a Secret is missing", { auth: { adminSecretRef: { name: "gone", key: "password" } } }],
  ])("while %s", (_, spec) => {
    const observation = observe(spec, { pods: readyPods("node", 3), sets: [{ metadata: { name: "demo-nodes" } }] });
    expect(begun("RollingUpdate", observation).nodes?.updated).toBe(1);
  });

  test("while no manager is available to say which nodes have applied the new options", () => {
    begun("ApplyingOptions", observe());
  });
});

test("StorageResized says whether the volumes have the requested size, and is absent if there are no volumes", () => {
  const claim = (storage: string): Claim => ({
    metadata: {
      name: "data-demo-nodes-0",
      annotations: { "pika.io/cluster-id": CLUSTER_ID },
      labels: { "app.kubernetes.io/component": "node" },
    },
    status: { capacity: { storage } },
  });
  const sized = (claims: Claim[]) => reconcile(observe({}, { claims })).condition("StorageResized");
  expect(sized([])).toBeUndefined();
  expect(sized([claim("10Gi")])).toMatch(/^True Resized/);
  expect(sized([claim("9Gi")])).toMatch(/^False ResizingVolumes: the volume data-demo-nodes-0 is 9Gi, 10Gi is wanted/);
});

describe("storageBytes", () => {
  const manager = (bytes: readonly (number | null)[]) => {
    const nodes = bytes.map((diskBytes) => ({ state: "active", load: diskBytes === null ? null : { diskBytes } }));
    return { ...leads(nodes.length), nodes: nodes as unknown as readonly NodeReply[] } as ClusterObservation["manager"];
  };
  const over = (status: object) => {
    const { live } = observe();
    return { live: { ...live, status: { ...live.status, ...status } } };
  };

  test("is the sum over all nodes, rounded to two significant digits, with a timestamp", () => {
    const { status } = reconcile(observe({}, { manager: manager([1234, 1111]) }));
    expect(status).toMatchObject({ storageBytes: 2300, storageSize: "2.2KiB", usageTime: "2026-01-02T03:05:00Z" });
  });

  test("is absent until all nodes have joined, but keeps being updated if a node is missing later", () => {
    const two = manager([1000, 1000]);
    if (two.kind === "Unavailable") throw new Error("it leads");
    const status = { ...two.status, nodes: { ...two.status.nodes, desired: 3 } };
    const waiting = { ...two, status };
    expect(reconcile(observe({}, { manager: waiting })).status.storageBytes).toBeUndefined();
    const known = over({ storageBytes: 3000, usageTime: "2026-01-01T00:00:00Z" });
    expect(reconcile(observe({}, { ...known, manager: waiting })).status.storageBytes).toBe(2000);
  });

  test("is updated at most every 20 seconds, and keeps its value while a node's usage is unknown or no manager answers", () => {
    const known = { storageBytes: 100, usageTime: "2026-01-02T03:04:45Z" };
    expect(reconcile(observe({}, { ...over(known), manager: manager([5000]) })).status).toMatchObject(known);
    const old = { ...known, usageTime: "2026-01-01T00:00:00Z" };
    expect(reconcile(observe({}, { ...over(old), manager: manager([5000, null]) })).status).toMatchObject(old);
    expect(reconcile(observe({}, over(old))).status).toMatchObject(old);
    expect(reconcile(observe({}, { ...over(old), manager: manager([5000]) })).status.storageBytes).toBe(5000);
  });
});

describe("a suspended cluster", () => {
  const slots = { total: 4, withLeader: 4, underReplicated: 1, migrating: 0, summary: "4/4" };
  const suspended = (pods: ClusterObservation["pods"]) => {
    const observation = observe({ suspend: true }, { pods });
    const status = { ...observation.live.status, epoch: 3, slots, tables: { total: 1, ready: 1 } };
    return reconcile({ ...observation, live: { ...observation.live, status } }).status;
  };

  test("reports no slot with a leader once all pods are gone, whatever the managers last reported", () => {
    expect(suspended([])).toMatchObject({
      epoch: 3,
      slots: { total: 4, withLeader: 0, underReplicated: 4, summary: "0/4" },
      tables: { total: 1, ready: 0 },
    });
    expect(suspended(readyPods("node", 1))).toMatchObject({ slots, tables: { total: 1, ready: 1 } });
  });
});

test("an admin password with a trailing blank or a BOM sets PasswordDoubtful, which names the Secret", () => {
  const own = reconcile(observe({}, { adminSecret: base64("p ") }));
  expect(own.condition("PasswordDoubtful")).toMatch(
    /^True .*: the value of \w+ in Secret demo-admin ends with a blank/,
  );
  const given = reconcile(
    observe(
      { auth: { adminSecretRef: { name: "s", key: "k" } } },
      { userSecrets: new Map([["s", { k: base64("\uFEFFp") }]]) },
    ),
  );
  expect(given.condition("PasswordDoubtful")).toMatch(
    /spec\.auth\.adminSecretRef: the value of k in Secret s begins with a/,
  );
  const { status } = given;
  expect(eventsOfCluster(undefined, status).map(({ type, reason }) => `${type} ${reason}`)).toContain(
    "Warning PasswordDoubtful",
  );
  expect(eventsOfCluster(status, status)).toEqual([]);
  expect(reconcile(observe({}, {})).condition("PasswordDoubtful")).toBeUndefined();
});

const at = (over: Partial<StatusReply>, spec: object = {}) =>
  observe(spec, { manager: leads(3, { moves: moveSummary(), ...over }) });
/** Reconciles `first`, stores the resulting status in `next`, and then reconciles `next`. */
function reconcileAgain(first: ClusterObservation, next: ClusterObservation) {
  const status = withTransitionTimes(undefined, reconcile(first).status, first.nowMs);
  const seen = reconcile({ ...next, live: { ...next.live, status } });
  return {
    ...seen,
    events: eventsOfCluster(status, seen.status, seen.notices).map(({ reason, message }) => `${reason}: ${message}`),
  };
}

describe("failover", () => {
  test("spec.failover is sent to the managers, unless it has the default values", () => {
    const failover = { mode: "Manual", detectionSeconds: 2 };
    expect(reconcile(at({}, { failover })).plan.desired?.spec.failover).toEqual(failover);
    expect(reconcile(at({})).plan.desired).toBeUndefined();
  });

  test("a raised feature level is reported as irreversible, and a version downgrade is refused", () => {
    expect(reconcileAgain(at({ featureLevel: 8 }), at({})).events).toEqual([
      "FeatureLevelRaised: the feature level is now 9, and cannot be lowered",
    ]);
    const back = at({}, { version: "0.8.0" });
    const live = { ...back.live, status: { ...back.live.status, featureLevel: "9" } };
    expect(reconcile({ ...back, live }).condition("Stalled")).toMatch(/UnsupportedVersion: .*cannot be lowered/);
  });

  test("a new cluster has no feature level until its managers have the spec, so no rise is reported", () => {
    const manager = leads(3, { featureLevel: 8 });
    const first = observe({}, { manager: { ...manager, cluster: { ...manager.cluster, owner: null, spec: null } } });
    expect(reconcile(first).status.featureLevel).toBeUndefined();
    expect(reconcileAgain(first, at({})).events.join()).not.toContain("FeatureLevelRaised");
  });

  test("the Available condition says why slots refuse writes", () => {
    const findings = [makeFinding("NoFailoverCandidate", { title: "", text: "run it" })];
    expect(reconcile(at({ findings })).condition("Available")).toBe("False NoFailoverCandidate: run it");
    const slots = { total: 8, withLeader: 8, underReplicated: 3, lost: 0, refusingWrites: 3 };
    expect(reconcile(at({ slots })).condition("Available")).toMatch(/^False TooFewInSync: table orders: 3 of 8 slots/);
  });

  test("each failover or loss of writes emits one event, and the FailedOver condition stays while no manager leads", () => {
    const incidents = ["Failover", "Failover", "LostWrites"].map((kind, atMs) => ({ kind, atMs, text: `no. ${atMs}` }));
    const first = at({ incidents: incidents.slice(0, 1) });
    expect(reconcileAgain(first, at({ incidents })).events).toEqual(["FailedOver: no. 1", "WritesSetAside: no. 2"]);
    expect(reconcileAgain(first, observe()).condition("FailedOver")).toBe("True FailedOver: no. 0");
  });
});

describe("moves", () => {
  const moving = (epoch: number, migrating: number, percent = 10) => {
    const slots = { total: 8, withLeader: 8, underReplicated: 0, lost: 0, migrating };
    return at({ epoch, slots, moves: moveSummary({ running: migrating, pending: 20 - epoch, percent }) });
  };

  test("spec.placement is sent once", () => {
    const spec = { placement: { bandwidthMiBps: 5 } };
    const manager = leads(3);
    const reported = reconcile(observe(spec, { manager })).plan.desired?.spec ?? null;
    expect(reported).toMatchObject(spec);
    const knowing = { ...manager, cluster: { ...manager.cluster, spec: reported } };
    expect(reconcile(observe(spec, { manager: knowing })).plan.desired).toBeUndefined();
  });

  test("while replicas move, a new epoch is written to the status only together with a new progress percentage", () => {
    const first = moving(5, 2);
    for (const count of [0, 3]) expect(reconcileAgain(first, moving(7, count)).status).toEqual(reconcile(first).status);
    const further = { epoch: 7, slots: { migrating: 3 }, move: { percent: 15 } };
    expect(reconcileAgain(first, moving(7, 3, 15)).status).toMatchObject(further);
    expect(reconcileAgain(at({ epoch: 5 }), at({ epoch: 7 })).status.epoch).toBe(7);
  });

  test("emit events when they start, end or fail, and a manager outage does not count as their end", () => {
    const failed = at({ moves: moveSummary({ obstacles: [{ reason: "MoveFailed", text: "mend it", nodes: [] }] }) });
    expect(reconcileAgain(at({}), moving(5, 2)).events).toEqual([expect.stringMatching(/^MovesStarted/)]);
    expect(reconcileAgain(moving(5, 2), at({})).events).toEqual([expect.stringMatching(/^MovesEnded/)]);
    expect(reconcileAgain(moving(5, 2), failed).events).toEqual(["MoveBlocked: mend it"]);
    expect(reconcileAgain(failed, failed).events).toEqual([]);
    for (const silent of [observe(), at({ moves: undefined })])
      expect(reconcileAgain(moving(5, 2), silent).events).toEqual([]);
  });

  test("a copy that makes progress is not Stalled, however long it takes", () => {
    const nowMs = NOW_MS + 3_600_000;
    const stalled = (progressedMs: number) =>
      reconcileAgain(moving(5, 1), { ...at({ moves: moveSummary({ running: 1, progressedMs }) }), nowMs }).condition(
        "Stalled",
      );
    expect(stalled(nowMs - 1000)).toBeUndefined();
    expect(stalled(NOW_MS)).toMatch(/^True/);
  });
});

test("a node that the managers report as down is not counted as ready, even if its pod is Ready", () => {
  const members = [0, 1, 2].map((index) => memberReply(`demo-nodes-${index}`, { isAlive: index !== 1 }));
  const pods = readyPods("node", 3);
  expect(reconcile(observe({}, { pods, manager: leads(3, { members }) })).status.nodes?.summary).toBe("2/3");
  expect(reconcile(observe({}, { pods })).status.nodes?.summary).toBe("3/3");
});

test("each kill of a container causes exactly one Killed event", () => {
  const killedAt = (finishedAt: string): ClusterObservation => {
    const containerStatuses = [{ name: "node", lastState: { terminated: { exitCode: 137, finishedAt } } }];
    const pods = readyPods("node", 1).map((pod) => ({ ...pod, status: { ...pod.status, containerStatuses } }));
    return observe({}, { pods: pods as unknown as ClusterObservation["pods"] });
  };
  const first = killedAt("2026-01-02T03:00:00Z");
  expect(reconcileAgain(first, first).events).toEqual([]);
  expect(reconcileAgain(first, killedAt("2026-01-02T03:01:00Z")).events).toEqual([
    expect.stringMatching(/^Killed: .*03:01/),
  ]);
});
