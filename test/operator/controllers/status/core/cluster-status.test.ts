/** Conditions and figures of a PikaCluster's status; what decides `Ready` is in plan-cluster.test.ts. */

import { describe, expect, test } from "vitest";
import type { NodeReply, StatusReply } from "../../../../../node/meta/api/manager-api.ts";
import { planCluster } from "../../../../../operator/controllers/cluster/core/plan-cluster.ts";
import type { Claim, ClusterObservation } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { chooseBlocker } from "../../../../../operator/controllers/core/task.ts";
import { reportCluster } from "../../../../../operator/controllers/status/core/cluster-status.ts";
import { eventsOfCluster } from "../../../../../operator/controllers/status/core/status-events.ts";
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

function look(observation: ClusterObservation) {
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
  test("are updating until the managers know them and every node has them; pods are not renewed for them", () => {
    const edited = { nodes: { config: { maxClients: 5, fsync: "always" } } };
    const told = look(observe(edited, { manager: leads(3) }));
    expect(told.plan.desired?.spec.nodeConfig).toEqual({ maxClients: "5", fsync: "always" });
    expect(told.plan.blueprint?.nodeFlags).toEqual({});
    expect(told.condition("Updating")).toMatch(/^True ApplyingOptions: sending the new node options/);
    const waiting = look(observe({}, { manager: leads(3, behind(["demo-nodes-1"], [])) }));
    expect(waiting.plan.desired).toBeUndefined();
    expect(waiting.condition("Updating")).toMatch(/^True ApplyingOptions: .*demo-nodes-1/);
    expect(look(observe({}, { manager: leads(3, behind([], [])) })).condition("Updating")).toBeUndefined();
  });

  test("that were told already are not told again, and those taken out are", () => {
    const knows = (nodeConfig: Readonly<Record<string, string>>) => {
      const manager = leads(3);
      const spec = { nodes: 3, adminPasswordHashes: ["hash of password of admin"], nodeConfig };
      return { ...manager, cluster: { ...manager.cluster, spec } };
    };
    const spec = { nodes: { config: { maxClients: 5 } } };
    expect(look(observe(spec, { manager: knows({ maxClients: "5" }) })).plan.desired).toBeUndefined();
    expect(look(observe({}, { manager: knows({ maxClients: "5" }) })).plan.desired?.spec.nodeConfig).toEqual({});
  });

  test("while nodes lack them the cluster is not ready", () => {
    const pods = [...readyPods("etcd", 3), ...readyPods("manager", 3), ...readyPods("node", 3)];
    const { condition } = look(
      observe({ update: { paused: true } }, { pods, manager: leads(3, behind(["demo-nodes-1"], [])) }),
    );
    expect(condition("Reconciling")).toMatch(/^True Applying: demo-nodes-1 has not applied/);
  });
});

describe("what is missing", () => {
  const ready = (status: "True" | "False" | "Unknown", reason: string) => {
    const conditions = [{ type: "Ready", status, reason, message: "", observedGeneration: 1 }];
    const { live } = observe();
    return { live: { ...live, status: { ...live.status, conditions } } };
  };
  const words = (over: Partial<ClusterObservation>, spec: object = {}) => {
    const { status } = look(observe(spec, over));
    return status.conditions?.map((one) => `${one.type} ${one.status} ${one.reason}`);
  };
  const etcd = { pods: readyPods("etcd", 3) };
  const led = leads(3, { slots: { total: 8, withLeader: 0, underReplicated: 8, lost: 0 } });
  const all = { pods: [...etcd.pods, ...readyPods("manager", 3), ...readyPods("node", 3)], manager: led };

  test.each<[string, Partial<ClusterObservation>, string]>([
    ["etcd", {}, "WaitingForEtcd"],
    ["managers", etcd, "WaitingForManagers"],
    ["leaders of slots", all, "WaitingForLeaders"],
  ])("is awaited, and no failure, while a cluster starts the first time, or again: %s", (_, over, reason) => {
    for (const before of [{}, ready("Unknown", "WaitingForEtcd"), ready("True", "Suspended")]) {
      const told = words({ ...before, ...over });
      expect(told).toEqual(expect.arrayContaining([`Ready Unknown ${reason}`, `Reconciling True ${reason}`]));
      expect(told?.filter((word) => /Unavailable|WithoutLeader|Behind/.test(word))).toEqual([]);
    }
  });

  test("is a failure where the cluster was ready, and of an etcd that somebody else runs", () => {
    expect(words(ready("True", "Ready"))).toContain("Ready False EtcdUnavailable");
    const manager = { kind: "Unavailable", code: "StoreUnavailable", message: "refused" } as const;
    const external = { etcd: { external: { endpoints: ["https://etcd.example:2379"] } } };
    expect(words({ pods: readyPods("manager", 3), manager }, external)).toContain("Ready Unknown EtcdUnavailable");
    // What waits for a person is the reason for all that is not there.
    const secret = words({}, { auth: { adminSecretRef: { name: "none", key: "k" } } });
    expect(secret).toEqual(
      expect.arrayContaining(["Ready Unknown SecretNotFound", "Available Unknown ManagerUnavailable"]),
    );
  });
});

test("a cache that does not fit into the memory of its container is told by name, and refused nowhere", () => {
  const resources = (memory: string) => ({ podTemplate: { resources: { limits: { memory } } } });
  const warned = (nodes: object) => look(observe({ nodes })).condition("MemoryAtRisk");
  expect(warned({ config: { cacheBytes: "1Gi" }, ...resources("1Gi") })).toMatch(
    /^True CacheAboveLimit: spec.nodes.config.cacheBytes is 1Gi: .* limit of 1Gi\. Raise/,
  );
  expect(warned({ config: { cacheBytes: "64Mi" }, ...resources("8Gi") })).toBeUndefined();
  expect(warned({ config: { cacheBytes: "1Gi" } })).toBeUndefined();
  // Nodes choose a cache that fits.
  expect(warned(resources("100Mi"))).toBeUndefined();
});

test("Balanced is only true where nodes lead alike", () => {
  const balanced = (leading: readonly number[], tables = 1) => {
    const members = leading.map((count, i) => memberReply(`n${i}`, { replicas: 8, leads: count }));
    return look(observe({}, { manager: leads(3, { members, tables: { total: tables, ready: tables } }) })).condition(
      "Balanced",
    );
  };
  expect(balanced([3, 3, 2])).toMatch(/^True Balanced/);
  // Of two tables the same node may lead one more each.
  expect(balanced([4, 3, 2], 2)).toMatch(/^True Balanced/);
  // The first table is being placed.
  const empty = [0, 1, 2].map((i) => memberReply(`n${i}`));
  expect(look(observe({}, { manager: leads(3, { members: empty }) })).condition("Balanced")).toMatch(/^True/);
  expect(balanced([4, 0, 4])).toMatch(/^False LeadersUneven: n1 leads 0 slots, n\d 4/);
});

test("an empty zone that was taken away is not told: the status has room for as many as the spec", () => {
  const zones = Array.from({ length: 16 }, (_, i) => ({ name: `zone-${i}` }));
  const metadata = {
    name: nodeSetName("demo", "old"),
    labels: { "pika.io/zone": "old", "app.kubernetes.io/component": "node" },
    annotations: { "pika.io/members": "0" },
  };
  const { status } = look(observe({ nodes: { zones } }, { sets: [{ metadata }] as never, manager: leads(3) }));
  expect(status.nodes?.zones?.map(({ name }) => name).toSorted()).toEqual(zones.map(({ name }) => name).toSorted());
});

describe("CredentialsApplied", () => {
  test.each<[string, Partial<ClusterObservation>, string | undefined]>([
    ["every node has them", { manager: leads(3) }, "True Applied: every node uses the current passwords"],
    [
      "another one is told",
      { manager: leads(3), adminSecret: base64("other") },
      "False Applying: sending the new administrator password",
    ],
    [
      "nodes lack them",
      { manager: leads(3, behind([], ["a", "b", "c", "d", "e", "f", "g"])) },
      "False Applying: the passwords are not applied yet on a, b, c, d, e and 2 more",
    ],
    [
      "the Secret has too many lines",
      { secretIds: ["1", "2", "3"] },
      "False SecretMalformed: the cluster secret has 3 lines",
    ],
    ["nobody can say", {}, "Unknown WaitingForManagers"],
  ])("%s", (_, over, expected) => {
    expect(look(observe({}, over)).condition("CredentialsApplied")).toContain(expected);
  });

  test("the secret between processes is that of now in all that say theirs", () => {
    const told = (ids: readonly (readonly string[] | undefined)[], leader: readonly string[]) => {
      const manager = leads(2, { secretIds: [...leader] });
      const nodes = manager.nodes.map((node, i) => ({ ...node, ...(ids[i] ? { secretIds: [...ids[i]] } : {}) }));
      return look(observe({ nodes: { replicas: 2 } }, { manager: { ...manager, nodes }, secretIds: ["a", "b"] }));
    };
    const now = ["a", "b"];
    expect(told([now, now], now).condition("CredentialsApplied")).toMatch(/^True/);
    expect(told([now, undefined], now).condition("CredentialsApplied")).toMatch(/^True/);
    expect(told([["b", "a"], now], ["a"]).condition("CredentialsApplied")).toBe(
      "False Applying: the current cluster secret is not in use yet on the leading manager, demo-nodes-0",
    );
  });

  test("is no matter while no pods run", () => {
    expect(look(observe({ suspend: true }, {})).condition("CredentialsApplied")).toBeUndefined();
  });
});

describe("DataAtRisk", () => {
  const told = {
    type: "DataAtRisk",
    status: "True",
    reason: "SlotsLost",
    message: "3 slots had their data only on a node that is gone",
    lastTransitionTime: "2026-01-01T00:00:00Z",
  } as const;
  const knowing = (spec: object, over: Partial<ClusterObservation>) => {
    const observation = observe(spec, over);
    const live = { ...observation.live, status: { ...observation.live.status, conditions: [told] } };
    return { before: live.status, after: look({ ...observation, live }).status };
  };
  const lost = (count: number) =>
    leads(3, { slots: { total: 8, withLeader: 8 - count, underReplicated: count, lost: count } });

  test.each<[string, object, Partial<ClusterObservation>]>([
    ["no manager answers", {}, {}],
    ["the cluster is suspended", { suspend: true }, {}],
  ])("stays as it was told while %s, and is no news", (_, spec, over) => {
    const { before, after } = knowing(spec, over);
    expect(after.conditions).toContainEqual(told);
    expect(eventsOfCluster(before, after).map(({ reason }) => reason)).not.toContain("SlotsLost");
    expect(look(observe(spec, over)).condition("DataAtRisk")).toBeUndefined();
  });

  test("is what the managers say where one leads", () => {
    const typesOf = (count: number) => knowing({}, { manager: lost(count) }).after.conditions?.map(({ type }) => type);
    expect(typesOf(0)).not.toContain("DataAtRisk");
    expect(typesOf(2)).toContain("DataAtRisk");
    expect(look(observe({}, { manager: lost(2) })).condition("DataAtRisk")).toMatch(
      /^True SlotsLost: table orders: 2 of 8 slots/,
    );
  });
});

describe("an update that was begun is not told as done", () => {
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
    const after = look({ ...observation, live: { ...observation.live, status: before } }).status;
    expect(after.conditions).toContainEqual(updating(reason));
    const news = eventsOfCluster(before, after).map((one) => one.reason);
    expect(news.filter((told) => ["Updated", "OptionsApplied"].includes(told))).toEqual([]);
    return after;
  };

  test.each<[string, object]>([
    ["the spec cannot be done", { nodes: { config: { nonsense: 1 } } }],
    ["a Secret is missing", { auth: { adminSecretRef: { name: "gone", key: "password" } } }],
  ])("while %s", (_, spec) => {
    const observation = observe(spec, { pods: readyPods("node", 3), sets: [{ metadata: { name: "demo-nodes" } }] });
    expect(begun("RollingUpdate", observation).nodes?.updated).toBe(1);
  });

  test("while no manager says who lacks options", () => {
    begun("ApplyingOptions", observe());
  });
});

test("StorageResized is about the volumes that are there", () => {
  const claim = (storage: string): Claim => ({
    metadata: {
      name: "data-demo-nodes-0",
      annotations: { "pika.io/cluster-id": CLUSTER_ID },
      labels: { "app.kubernetes.io/component": "node" },
    },
    status: { capacity: { storage } },
  });
  const sized = (claims: Claim[]) => look(observe({}, { claims })).condition("StorageResized");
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

  test("is the sum of all nodes to two digits, with its time", () => {
    const { status } = look(observe({}, { manager: manager([1234, 1111]) }));
    expect(status).toMatchObject({ storageBytes: 2300, storageSize: "2.2KiB", usageTime: "2026-01-02T03:05:00Z" });
  });

  test("is told first when all nodes have come, and then whoever is missing", () => {
    const two = manager([1000, 1000]);
    if (two.kind === "Unavailable") throw new Error("it leads");
    const status = { ...two.status, nodes: { ...two.status.nodes, desired: 3 } };
    const waiting = { ...two, status };
    expect(look(observe({}, { manager: waiting })).status.storageBytes).toBeUndefined();
    const known = over({ storageBytes: 3000, usageTime: "2026-01-01T00:00:00Z" });
    expect(look(observe({}, { ...known, manager: waiting })).status.storageBytes).toBe(2000);
  });

  test("stays for twenty seconds, and while a node or all managers say nothing", () => {
    const known = { storageBytes: 100, usageTime: "2026-01-02T03:04:45Z" };
    expect(look(observe({}, { ...over(known), manager: manager([5000]) })).status).toMatchObject(known);
    const old = { ...known, usageTime: "2026-01-01T00:00:00Z" };
    expect(look(observe({}, { ...over(old), manager: manager([5000, null]) })).status).toMatchObject(old);
    expect(look(observe({}, over(old))).status).toMatchObject(old);
    expect(look(observe({}, { ...over(old), manager: manager([5000]) })).status.storageBytes).toBe(5000);
  });
});

describe("a suspended cluster", () => {
  const slots = { total: 4, withLeader: 4, underReplicated: 1, migrating: 0, summary: "4/4" };
  const suspended = (pods: ClusterObservation["pods"]) => {
    const observation = observe({ suspend: true }, { pods });
    const status = { ...observation.live.status, epoch: 3, slots, tables: { total: 1, ready: 1 } };
    return look({ ...observation, live: { ...observation.live, status } }).status;
  };

  test("has no slot that is led once nothing runs, whatever its managers said last", () => {
    expect(suspended([])).toMatchObject({
      epoch: 3,
      slots: { total: 4, withLeader: 0, underReplicated: 4, summary: "0/4" },
      tables: { total: 1, ready: 0 },
    });
    expect(suspended(readyPods("node", 1))).toMatchObject({ slots, tables: { total: 1, ready: 1 } });
  });
});

test("an administrator's password that may not be what its writer meant is named, with its Secret", () => {
  const own = look(observe({}, { adminSecret: base64("p ") }));
  expect(own.condition("PasswordDoubtful")).toMatch(
    /^True .*: the value of \w+ in Secret demo-admin ends with a blank/,
  );
  const given = look(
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
  expect(look(observe({}, {})).condition("PasswordDoubtful")).toBeUndefined();
});

const at = (over: Partial<StatusReply>, spec: object = {}) =>
  observe(spec, { manager: leads(3, { featureLevel: 2, moves: moveSummary(), ...over }) });
/** The look at `next` once the status of `first` is written. */
function lookAgain(first: ClusterObservation, next: ClusterObservation) {
  const status = withTransitionTimes(undefined, look(first).status, first.nowMs);
  const seen = look({ ...next, live: { ...next.live, status } });
  return {
    ...seen,
    news: eventsOfCluster(status, seen.status, seen.notices).map(({ reason, message }) => `${reason}: ${message}`),
  };
}

describe("failover", () => {
  test("is told only to managers that keep it, and waits for its level", () => {
    const failover = { mode: "Manual", detectionSeconds: 2 };
    const old = look(at({ featureLevel: 1 }, { failover }));
    expect(old.plan.desired).toBeUndefined();
    expect(old.plan.outcomes.at(-1)?.result).toMatchObject({ kind: "Wait", reason: "WaitingForFeatureLevel" });
    expect(look(at({ featureLevel: 1, maxFeatureLevel: 2 }, { failover })).plan.desired?.spec.failover).toEqual(
      failover,
    );
    expect(look(at({ maxFeatureLevel: 2 })).plan.desired).toBeUndefined();
  });

  test("has no way back", () => {
    const slots = { total: 8, withLeader: 8, underReplicated: 0, lost: 0 };
    expect(lookAgain(at({ featureLevel: 1, slots }), at({ slots })).news.join()).toMatch(
      /^FeatureLevelRaised: .*no way back/,
    );
    expect(lookAgain(at({ featureLevel: 2, slots }), at({ featureLevel: 3, slots })).news.join()).toMatch(
      /^FeatureLevelRaised: at feature level 3 .*no way back to a version before 0.3.0/,
    );
    const back = at({}, { version: "0.1.0" });
    const live = { ...back.live, status: { ...back.live.status, version: "0.2.0", featureLevel: "2" } };
    expect(look({ ...back, live }).condition("Stalled")).toMatch(/UnsupportedVersion: .*cannot be lowered/);
  });

  test("says why slots take no writes", () => {
    expect(look(at({ failoverObstacles: ["run it"] })).condition("Available")).toBe(
      "False NoFailoverCandidate: run it",
    );
    const slots = { total: 8, withLeader: 8, underReplicated: 3, lost: 0, refusingWrites: 3 };
    expect(look(at({ slots })).condition("Available")).toMatch(/^False TooFewInSync: table orders: 3 of 8 slots/);
  });

  test("tells each incident once, and keeps it while no manager leads", () => {
    const incidents = ["Failover", "Failover", "LostWrites"].map((kind, atMs) => ({ kind, atMs, text: `no. ${atMs}` }));
    const first = at({ incidents: incidents.slice(0, 1) });
    expect(lookAgain(first, at({ incidents })).news).toEqual(["FailedOver: no. 1", "WritesSetAside: no. 2"]);
    expect(lookAgain(first, observe()).condition("FailedOver")).toBe("True FailedOver: no. 0");
  });
});

describe("moves", () => {
  const moving = (epoch: number, migrating: number, percent = 10) => {
    const slots = { total: 8, withLeader: 8, underReplicated: 0, lost: 0, migrating };
    return at({ epoch, slots, moves: moveSummary({ running: migrating, pending: 20 - epoch, percent }) });
  };

  test("their limits are told once, and only to managers that keep them", () => {
    const spec = { placement: { bandwidthMiBps: 5 } };
    const old = look(at({ featureLevel: 1 }, spec)).plan;
    expect(old.desired).toBeUndefined();
    expect(old.outcomes.at(-1)?.result).toMatchObject({ message: expect.stringMatching(/^spec.placement needs/) });
    const manager = leads(3, { maxFeatureLevel: 2 });
    const told = look(observe(spec, { manager })).plan.desired?.spec ?? null;
    expect(told).toMatchObject(spec);
    const knowing = { ...manager, cluster: { ...manager.cluster, spec: told } };
    expect(look(observe(spec, { manager: knowing })).plan.desired).toBeUndefined();
  });

  test("are written at each step of their progress, and the epoch is exact at any other time", () => {
    const first = moving(5, 2);
    for (const count of [0, 3]) expect(lookAgain(first, moving(7, count)).status).toEqual(look(first).status);
    const further = { epoch: 7, slots: { migrating: 3 }, move: { percent: 15 } };
    expect(lookAgain(first, moving(7, 3, 15)).status).toMatchObject(further);
    expect(lookAgain(at({ epoch: 5 }), at({ epoch: 7 })).status.epoch).toBe(7);
  });

  test("are told at their begin, end and failure; a manager that is away ends none", () => {
    const failed = at({ moves: moveSummary({ obstacles: [{ reason: "MoveFailed", text: "mend it", nodes: [] }] }) });
    expect(lookAgain(at({}), moving(5, 2)).news).toEqual([expect.stringMatching(/^MovesStarted/)]);
    expect(lookAgain(moving(5, 2), at({})).news).toEqual([expect.stringMatching(/^MovesEnded/)]);
    expect(lookAgain(moving(5, 2), failed).news).toEqual(["MoveBlocked: mend it"]);
    expect(lookAgain(failed, failed).news).toEqual([]);
    for (const silent of [observe(), at({ moves: undefined })])
      expect(lookAgain(moving(5, 2), silent).news).toEqual([]);
  });

  test("a copy that gets further is not stalled, however long it takes", () => {
    const nowMs = NOW_MS + 3_600_000;
    const stalled = (progressedMs: number) =>
      lookAgain(moving(5, 1), { ...at({ moves: moveSummary({ running: 1, progressedMs }) }), nowMs }).condition(
        "Stalled",
      );
    expect(stalled(nowMs - 1000)).toBeUndefined();
    expect(stalled(NOW_MS)).toMatch(/^True/);
  });
});

test("a node that the managers have lost is not counted as ready, though Kubernetes still shows its pod as ready", () => {
  const members = [0, 1, 2].map((index) => memberReply(`demo-nodes-${index}`, { isAlive: index !== 1 }));
  const pods = readyPods("node", 3);
  expect(look(observe({}, { pods, manager: leads(3, { members }) })).status.nodes?.summary).toBe("2/3");
  expect(look(observe({}, { pods })).status.nodes?.summary).toBe("3/3");
});

test("each killed process is one event", () => {
  const killedAt = (finishedAt: string): ClusterObservation => {
    const containerStatuses = [{ name: "node", lastState: { terminated: { exitCode: 137, finishedAt } } }];
    const pods = readyPods("node", 1).map((pod) => ({ ...pod, status: { ...pod.status, containerStatuses } }));
    return observe({}, { pods: pods as unknown as ClusterObservation["pods"] });
  };
  const first = killedAt("2026-01-02T03:00:00Z");
  expect(lookAgain(first, first).news).toEqual([]);
  expect(lookAgain(first, killedAt("2026-01-02T03:01:00Z")).news).toEqual([expect.stringMatching(/^Killed: .*03:01/)]);
});
