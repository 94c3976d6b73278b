import { describe, expect, test } from "vitest";
import { Prng } from "../../../../../node/base/prng.ts";
import type { NodeReply } from "../../../../../node/meta/api/manager-api.ts";
import type { MoveSummary } from "../../../../../node/meta/api/moves-api.ts";
import type { NodePressure } from "../../../../../node/meta/api/pressure-api.ts";
import { planCluster } from "../../../../../operator/controllers/cluster/core/plan-cluster.ts";
import type {
  ClusterObservation,
  ClusterStatus,
} from "../../../../../operator/controllers/core/cluster-observation.ts";
import { reportCluster } from "../../../../../operator/controllers/status/core/cluster-status.ts";
import { eventsOfCluster } from "../../../../../operator/controllers/status/core/status-events.ts";
import { ClaimWatch } from "../../../../../operator/controllers/volumes/claim-watch.ts";
import { GROWTH_REFUSED, LAST_GROWTH } from "../../../../../operator/controllers/volumes/core/growth-marks.ts";
import { MEMBERS, ZONE_LABEL } from "../../../../../operator/resources/child-names.ts";
import { STATEFUL_SETS } from "../../../../../operator/resources/kinds.ts";
import { VirtualClock } from "../../../../support/clocks/virtual-clock.ts";
import {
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
import { seeds } from "../../../../support/random-budget.ts";

const fresh = { clusterId: "f".repeat(32), clusterSecret: "", adminSecret: "" };
const GIB = 2 ** 30;

/**
 * A model cluster to which the operator's plans and statuses are applied.
 * New pods join and drains finish only when the test advances the model, as `settle` does.
 */
class Growing {
  nodes: { replicas: number; maxReplicas?: number | undefined; zones?: object[]; storage?: object };
  spec: object = {};
  hasManager = true;
  usedPercent: (node: string) => number = () => 10;
  over: (node: string) => Partial<NodeReply> = () => ({});
  pressure: NodePressure[] | undefined = [];
  moves: MoveSummary = moveSummary();
  /** Nodes that have not applied the options. */
  behind: string[] = [];
  claims: ClusterObservation["claims"] = [];
  /** Whether the API server refuses every expansion. */
  isRefusing = false;
  readonly clock = new VirtualClock();
  readonly #watch = new ClaimWatch(this.clock);
  status: ClusterStatus = { clusterID: CLUSTER_ID };
  /** The number of nodes that the managers expect. */
  declared: number;
  readonly events: string[] = [];
  readonly members = new Map<string, Partial<NodeReply>>();
  #sets: ClusterObservation["sets"] = [];

  constructor(replicas: number, maxReplicas?: number, zones = "") {
    this.nodes = { replicas, maxReplicas, zones: [...zones].map((name) => ({ name })) };
    this.declared = replicas;
    this.settle();
  }

  /** The names of the pods that the StatefulSets should have, each with its zone. */
  get pods(): Map<string, string> {
    const pods = this.#sets.flatMap(({ metadata: { name, labels, annotations } }) =>
      Array.from(
        { length: Number(annotations?.[MEMBERS]) },
        (_, i) => [`${name}-${i}`, labels?.[ZONE_LABEL] ?? ""] as const,
      ),
    );
    return new Map(pods);
  }

  /** The reasons of the `ScalingOut` and `ScaleOutBlocked` conditions, joined by commas. */
  get says(): string {
    const own = this.status.conditions?.filter(({ type }) => ["ScalingOut", "ScaleOutBlocked"].includes(type));
    return own?.map(({ reason }) => reason).join() ?? "";
  }

  /**
   * Runs one reconcile, which writes the StatefulSets, then the managers' state, and then the status.
   * @param writes how many of these three writes happen before the operator crashes.
   */
  reconcile(writes = 3): void {
    const observation = this.#observe();
    const plan = planCluster({ observation, settings, fresh, hashPassword });
    const sets = plan.children.filter(
      ({ resource, object }) => resource === STATEFUL_SETS && object.metadata.name?.includes("-nodes"),
    );
    if (writes > 0) this.#sets = sets.map(({ object }) => object) as unknown as ClusterObservation["sets"];
    if (writes < 2) return;
    this.declared = plan.desired?.spec.nodes ?? this.declared;
    for (const { kind, node } of plan.spread?.steps ?? []) {
      const drained = { state: "draining", drainedBy: "operator", replicas: 0 } as const;
      if (kind === "retire") this.members.delete(node.name);
      else this.members.set(node.name, { zone: node.zone, ...(kind === "drain" && drained) });
    }
    if (writes < 3) return;
    const refused = plan.claims.filter(({ body }) => this.isRefusing && body.spec);
    const claims = {
      refused: new Set(refused.map(({ claim }) => claim.metadata.name ?? "")),
      unchangedMs: this.#watch.watch(this.claims),
    };
    const { status } = reportCluster({ observation, plan, settings, blocker: undefined, claims });
    const events = eventsOfCluster(this.status, status).filter(({ reason }) => reason === "NodesAdded");
    this.events.push(...events.map(({ message }) => message));
    this.status = status;
  }

  join(): void {
    for (const [name, zone] of this.pods) if (!this.members.has(name)) this.members.set(name, { zone });
  }

  /** Reconciles until nothing changes any more, and returns the number of nodes. */
  settle(): number {
    for (let unchanged = 0, last = ""; unchanged < 2;) {
      this.reconcile();
      this.join();
      const now = JSON.stringify([[...this.members], [...this.pods], this.declared, this.status.nodes?.desired]);
      unchanged = now === last ? unchanged + 1 : 0;
      last = now;
    }
    return this.members.size;
  }

  #observe(): ClusterObservation {
    const { pods } = this;
    const members = [...this.members].map(([name, state]) => {
      const usedBytes = (this.usedPercent(name) * GIB) / 10;
      const roomBytes = 10 * GIB - usedBytes;
      const diskState = roomBytes === 0 ? "Full" : roomBytes < 2 * GIB ? "Low" : "Ok";
      const disk = { state: diskState, sizeBytes: 10 * GIB, availableBytes: roomBytes };
      const load = {
        diskBytes: usedBytes,
        roomBytes,
        disk,
        tables: [],
        opsPerSecond: 0,
        connectedClients: 0,
        memoryBytes: 0,
      };
      return memberReply(name, {
        replicas: 4,
        silentMs: 0,
        load,
        isAlive: pods.has(name),
        ...state,
        ...this.over(name),
      });
    });
    const { moves, pressure } = this;
    const manager = leads(this.declared, {
      members,
      behind: { config: this.behind, credentials: [] },
      moves,
      ...(pressure && { pressure }),
    });
    const [ready] = readyPods("node", 1);
    const running = [...pods.keys()].filter((name) => this.members.has(name));
    const { live, ...rest } = observe(
      { ...this.spec, nodes: this.nodes },
      {
        sets: this.#sets,
        claims: this.claims,
        pods: running.map((name) => ({ ...ready, metadata: { ...ready?.metadata, name } })),
        ...(this.hasManager && { manager }),
      },
    );
    return { ...rest, live: { ...live, status: this.status } };
  }
}

/** Returns a cluster that has scaled out from three to five nodes, and whose disks have enough free space again. */
function grownCluster(): Growing {
  const cluster = new Growing(3, 8);
  cluster.usedPercent = () => (cluster.members.size < 5 ? 75 : 40);
  expect(cluster.settle()).toBe(5);
  return fill(cluster, 40);
}

const forAll = (over: Partial<NodePressure>) => [0, 1, 2].map((i) => ({ node: `demo-nodes-${i}`, ...over }));
const fill = (cluster: Growing, usedPercent = 75): Growing =>
  Object.assign(cluster, { usedPercent: () => usedPercent });
const FORECAST = { diskForecast: { bytesPerDay: 9 * GIB, fullInSeconds: 3600, basisSeconds: 60 } };

describe("the automatic scale-out of a three-node cluster", () => {
  const CASES: [name: string, change: (cluster: Growing) => unknown, desired: number, says: string][] = [
    ["disks at 69 %", (c) => fill(c, 69), 3, ""],
    ["disks at 70 %", (c) => fill(c, 70), 4, "DisksFilling"],
    [
      "one disk at 75 %",
      (c) => Object.assign(c, { usedPercent: (node: string) => (node.endsWith("1") ? 75 : 30) }),
      4,
      "DisksFilling",
    ],
    ["a write burst on nearly empty disks", (c) => Object.assign(c, { over: () => FORECAST }), 3, ""],
    [
      "half-full disks that fill within a day",
      (c) => Object.assign(fill(c, 50), { over: () => FORECAST }),
      4,
      "DisksFilling",
    ],
    ["no maxReplicas", (c) => Object.assign(fill(c).nodes, { maxReplicas: undefined }), 3, ""],
    ["maxReplicas is reached", (c) => Object.assign(fill(c).nodes, { maxReplicas: 3 }), 3, "MaxReplicasReached"],
    ["a suspension", (c) => Object.assign(fill(c), { spec: { suspend: true } }), 3, ""],
    ["no manager", (c) => Object.assign(fill(c), { hasManager: false }), 3, ""],
    ["a manager without a pressure report", (c) => Object.assign(fill(c), { pressure: undefined }), 3, ""],
    ["a node has not applied the options", (c) => fill(c).behind.push("demo-nodes-0"), 3, ""],
    ["stale node reports", (c) => Object.assign(fill(c), { over: () => ({ silentMs: 60_000 }) }), 3, ""],
    ["a node that is down", (c) => fill(c).members.set("demo-nodes-1", { isAlive: false }), 3, ""],
    ["a node that is being replaced", (c) => fill(c).members.set("demo-nodes-1", { state: "draining" }), 3, ""],
    ["running moves", (c) => Object.assign(fill(c), { moves: moveSummary({ running: 1 }) }), 3, ""],
    [
      "moves that need a manual rebalance",
      (c) => Object.assign(fill(c), { moves: moveSummary({}), spec: { placement: { rebalance: "Manual" } } }),
      3,
      "RebalanceNeeded",
    ],
    [
      "full disks and moves",
      (c) => Object.assign(fill(c, 100), { moves: moveSummary({ running: 1 }) }),
      3,
      "NotSettled",
    ],
    [
      "full disks and a node that is down",
      (c) => fill(c, 100).members.set("demo-nodes-1", { isAlive: false }),
      3,
      "NotSettled",
    ],
    ["an empty node", (c) => fill(c).members.set("demo-nodes-2", { replicas: 0 }), 3, "NothingToMove"],
    [
      "a Together table fills the disks",
      (c) => Object.assign(fill(c), { pressure: forAll({ diskBlocker: { kind: "Together", table: "t" } }) }),
      3,
      "LeadersTogether",
    ],
    [
      "an unknown blocker from a newer manager",
      (c) => Object.assign(fill(c), { pressure: forAll({ diskBlocker: { kind: "New", table: "t" } }) }),
      3,
      "NothingToMove",
    ],
    [
      "a blocker on disks that have room",
      (c) => Object.assign(c, { pressure: forAll({ diskBlocker: { kind: "Together", table: "t" } }) }),
      3,
      "",
    ],
    ["busy threads", (c) => Object.assign(c, { pressure: forAll({ busyPercent: 85 }) }), 4, "ThreadsBusy"],
    [
      "a hot slot",
      (c) =>
        Object.assign(c, {
          pressure: forAll({ busyPercent: 85, threadBlocker: { kind: "OneSlot", table: "t", slot: 3 } }),
        }),
      3,
      "OneSlot",
    ],
  ];
  test.each(CASES)(
    "adds a node only if disks are filling up and nothing blocks it (case: %s)",
    (_, change, desired, says) => {
      const cluster = new Growing(3, 8);
      change(cluster);
      cluster.reconcile();
      expect([cluster.status.nodes?.desired, cluster.says, cluster.events.length]).toEqual([
        desired,
        says,
        desired - 3,
      ]);
    },
  );

  test.each([
    ["20Gi", CLUSTER_ID, 3],
    ["10Gi", CLUSTER_ID, 4],
    ["20Gi", "", 4],
  ])(
    "adds a node when 10Gi volumes fill up only if the operator cannot expand them: maxSize %s, cluster id on the PVCs %j",
    (maxSize, id, desired) => {
      const cluster = fill(new Growing(3, 8));
      cluster.nodes.storage = { maxSize };
      const size = { storage: "10Gi" };
      const claim = { spec: { resources: { requests: size } }, status: { phase: "Bound", capacity: size } };
      const annotations: Record<string, string> = id ? { "pika.io/cluster-id": id } : {};
      const metadataOf = (pod: string) => ({
        name: `data-${pod}`,
        labels: { "app.kubernetes.io/component": "node" },
        annotations,
      });
      cluster.claims = [...cluster.pods.keys()].map((pod) => ({ ...claim, metadata: metadataOf(pod) }));
      cluster.reconcile();
      expect(cluster.status.nodes?.desired).toBe(desired);
    },
  );
});

test("a scale-out step adds one node to each zone, and the next step waits for the new pods and their moves", () => {
  const cluster = fill(new Growing(3, 9, "abc"));
  for (let i = 0; i < 5; i++) cluster.reconcile();
  expect([...cluster.pods.values()].sort().join("")).toBe("aabbcc");
  expect(cluster.events).toEqual([expect.stringMatching(/^3 → 6 nodes \(at most 9\), because disks .*\(75 %\)$/)]);
  cluster.moves = moveSummary({ pending: 3 });
  expect([cluster.settle(), cluster.says]).toEqual([6, "DisksFilling"]);
  cluster.moves = moveSummary();
  expect([cluster.settle(), cluster.says, cluster.events.length]).toEqual([9, "MaxReplicasReached", 2]);
});

test("if maxReplicas is too low to add a node to every full zone, no node is added", () => {
  const cluster = fill(new Growing(2, 3, "ab"));
  expect([cluster.settle(), cluster.says]).toEqual([2, "MaxReplicasReached"]);
  cluster.usedPercent = (node) => (cluster.pods.get(node) === "a" ? 75 : 30);
  expect(cluster.settle()).toBe(3);
});

test("no further node is added while the old nodes have not yet freed the space of moved replicas", () => {
  const cluster = new Growing(3, 8);
  cluster.usedPercent = (node) => (node < "demo-nodes-3" ? 75 : 56);
  cluster.moves = { ...moveSummary(), progressedMs: NOW_MS - 29 * 60_000 };
  expect(cluster.settle()).toBe(4);
  cluster.moves = { ...moveSummary(), progressedMs: NOW_MS - 31 * 60_000 };
  cluster.reconcile();
  expect(cluster.status.nodes?.desired).toBe(5);
});

test.each([
  [75, 29, 4, "RecentMoves"],
  [85, 9, 4, "RecentMoves"],
  [85, 10, 5, "DisksFilling"],
  [100, 1, 4, "RecentMoves"],
  [100, 2, 5, "DisksFilling"],
])(
  "the fuller a disk, the shorter the wait between the last move and a scale-out: %i %% full after %i minutes gives %i nodes",
  (percent, minutes, desired, says) => {
    const cluster = new Growing(4, 8);
    cluster.usedPercent = (node) => (node === "demo-nodes-1" ? percent : 30);
    cluster.moves = { ...moveSummary(), progressedMs: NOW_MS - minutes * 60_000 };
    cluster.reconcile();
    expect([cluster.status.nodes?.desired, cluster.says]).toEqual([desired, says]);
  },
);

test("an automatic scale-out reports NotSettled while it waits for moves, and clears that reason when disk usage drops", () => {
  const cluster = Object.assign(fill(new Growing(3, 8), 100), { moves: moveSummary({ running: 1 }) });
  cluster.reconcile();
  expect(cluster.says).toBe("NotSettled");
  fill(cluster, 60).reconcile();
  expect(cluster.says).toBe("");
});

describe("while a volume may still grow", () => {
  const time = new Date(NOW_MS - 60 * 60_000).toISOString();
  const REFUSED = { [GROWTH_REFUSED]: JSON.stringify({ message: "forbidden", time }) };
  const LATE = { [LAST_GROWTH]: JSON.stringify({ size: "15Gi", fromBytes: 10 * GIB, time, firstTime: time }) };

  function setClaims(cluster: Growing, { request = "10Gi", capacity = "10Gi", annotations = {}, status = {} }): void {
    cluster.claims = [...cluster.pods.keys()].map((pod) => ({
      metadata: {
        name: `data-${pod}`,
        labels: { "app.kubernetes.io/component": "node" },
        annotations: { "pika.io/cluster-id": CLUSTER_ID, ...annotations },
      },
      spec: { resources: { requests: { storage: request } } },
      status: { phase: "Bound", capacity: { storage: capacity }, ...status },
    }));
  }

  function reconcileAfter(cluster: Growing, minutes: number) {
    cluster.clock.advance(minutes * 60_000);
    cluster.reconcile();
    return [cluster.status.nodes?.desired, cluster.says];
  }

  test.each([
    ["an automatic expansion that was refused before", { maxSize: "20Gi" }, REFUSED],
    ["a larger size in the spec", { size: "20Gi" }, {}],
  ])("a node is added only after a new attempt to expand the volume is refused: %s", (_, storage, annotations) => {
    const cluster = fill(new Growing(3, 8));
    cluster.nodes.storage = storage;
    setClaims(cluster, { annotations });
    expect(reconcileAfter(cluster, 0)).toEqual([3, ""]);
    cluster.isRefusing = true;
    expect(reconcileAfter(cluster, 0)).toEqual([4, "DisksFilling"]);
  });

  test.each([
    ["an overdue automatic expansion", { maxSize: "20Gi" }, LATE],
    ["a manual expansion", {}, {}],
  ])(
    "a pending volume expansion delays the scale-out, unless it stalls while disk space is low: %s",
    (_, storage, annotations) => {
      const cluster = fill(new Growing(3, 8));
      cluster.nodes.storage = storage;
      setClaims(cluster, { request: "15Gi", annotations });
      const pending = [3, "ExpansionPending"];
      expect([reconcileAfter(cluster, 0), reconcileAfter(cluster, 60)]).toEqual([pending, pending]);
      // The storage provider has finished the expansion, but the nodes have not reported the new size yet.
      setClaims(fill(cluster, 85), { request: "15Gi", capacity: "15Gi", annotations });
      expect([reconcileAfter(cluster, 0), reconcileAfter(cluster, 10), reconcileAfter(cluster, 1)]).toEqual([
        pending,
        pending,
        [4, "DisksFilling"],
      ]);
    },
  );

  test("a node is added at once if the storage provider reports the expansion as infeasible", () => {
    const cluster = fill(new Growing(3, 8));
    const status = { allocatedResourceStatuses: { storage: "ControllerResizeInfeasible" } };
    setClaims(cluster, { request: "15Gi", status });
    expect(reconcileAfter(cluster, 0)).toEqual([4, "DisksFilling"]);
  });
});

test("the cluster does not scale out just after replicas have moved back to a replaced node", () => {
  const cluster = new Growing(4, 8);
  cluster.usedPercent = (node) => (node === "demo-nodes-1" ? 56 : 75);
  cluster.moves = { ...moveSummary(), progressedMs: NOW_MS - 60_000 };
  expect(cluster.settle()).toBe(4);
});

describe("a cluster that scaled out automatically from three to five nodes", () => {
  test.each<[object[], number]>([
    [[{ replicas: 2 }], 5],
    [[{ replicas: 7 }], 7],
    [[{ replicas: 10 }], 10],
    [[{ replicas: 10 }, { replicas: 3 }], 8],
    [[{ maxReplicas: 4 }], 4],
    [[{ maxReplicas: 4 }, { maxReplicas: 8 }], 4],
    [[{ maxReplicas: 1 }], 3],
    [[{ maxReplicas: undefined }], 5],
    [[{ maxReplicas: undefined }, { maxReplicas: 8 }], 5],
    [[{ maxReplicas: undefined }, { replicas: 4 }], 4],
    [[{ maxReplicas: undefined }, { replicas: 4 }, { replicas: 3 }], 3],
  ])("adjusts its node count to edits of `replicas` and `maxReplicas`: %j gives %i nodes", (edits, count) => {
    const cluster = grownCluster();
    for (const edit of edits) {
      Object.assign(cluster.nodes, edit);
      cluster.settle();
    }
    expect([cluster.members.size, cluster.declared, cluster.status.nodes?.desired]).toEqual([count, count, count]);
    expect(cluster.events).toHaveLength(2);
  });

  test.each<[string, (cluster: Growing) => unknown]>([
    ["the status is lost", (c) => Object.assign(c, { status: { clusterID: CLUSTER_ID } })],
    ["an older copy of the metadata is restored", (c) => Object.assign(c, { declared: 3 })],
  ])("keeps five nodes if %s", (_, change) => {
    const cluster = grownCluster();
    change(cluster);
    cluster.hasManager = false;
    cluster.reconcile();
    cluster.hasManager = true;
    cluster.reconcile();
    expect([...cluster.members.values()].filter(({ state }) => state === "draining")).toEqual([]);
    expect(cluster.settle()).toBe(5);
  });
});

test("nodes that a user adds while the managers are down are not reported as an automatic scale-out", () => {
  const cluster = fill(new Growing(3, 8));
  cluster.reconcile();
  expect([cluster.says, cluster.events.length]).toEqual(["DisksFilling", 1]);
  cluster.hasManager = false;
  cluster.nodes.replicas = 6;
  cluster.reconcile();
  expect([cluster.status.nodes?.desired, cluster.says, cluster.events.length]).toEqual([6, "", 1]);
});

test("temporary extra nodes during a change of zones do not count as a scale-out", () => {
  const cluster = new Growing(4, 12, "ab");
  cluster.nodes.zones = [{ name: "a" }, { name: "c" }];
  expect([cluster.settle(), [...cluster.pods.values()].sort().join("")]).toEqual([4, "aacc"]);
});

test.each(seeds({ first: 4, count: 6 }))(
  "under random events, only spec edits and automatic scale-outs change the node count: seed %i",
  (seed) => {
    const random = new Prng(seed);
    const zones = ["", "ab", "abc"][random.nextBelow(3)] ?? "";
    const cluster = new Growing(3, 7, zones);
    let count = 3;
    for (let round = 0; round < 60; round++) {
      const { nodes } = cluster;
      const kind = random.nextBelow(12);
      const [oldReplicas, eventCount] = [nodes.replicas, cluster.events.length];
      if (kind === 0) nodes.replicas = 3 + random.nextBelow(4);
      else if (kind === 1) nodes.maxReplicas = random.nextBelow(3) === 0 ? undefined : 2 + random.nextBelow(9);
      else if (kind === 2) cluster.spec = { suspend: random.nextBelow(3) === 0 };
      else if (kind === 3) cluster.hasManager = random.nextBelow(3) > 0;
      else if (kind === 4) cluster.moves = moveSummary(random.nextBelow(3) === 0 ? { running: 1 } : undefined);
      else if (kind < 7) fill(cluster, random.nextBelow(3) === 0 ? 30 : 80);
      else if (kind < 10) cluster.join();
      const { replicas, maxReplicas } = nodes;
      // If the managers have not been told of a lower node count yet, the operator goes back to their higher count.
      const known = cluster.hasManager ? Math.max(count, cluster.declared) : count;
      if (maxReplicas !== undefined) count = Math.max(replicas, Math.min(known, maxReplicas));
      else if (replicas !== oldReplicas) count = replicas;
      cluster.reconcile(random.nextBelow(3));
      const isQuiet = cluster.members.size === count && cluster.hasManager && cluster.moves.running === 0;
      cluster.reconcile();
      if (cluster.events.length > eventCount) {
        expect({ isQuiet, steps: cluster.events.length - eventCount }).toEqual({ isQuiet: true, steps: 1 });
        count = Math.min(maxReplicas ?? 0, count + Math.max(1, zones.length));
      }
      expect(cluster.status.nodes?.desired, `round ${round}`).toBe(count);
    }
    Object.assign(fill(cluster, 30), { spec: {}, hasManager: true, moves: moveSummary() });
    if (cluster.nodes.maxReplicas !== undefined)
      count = Math.max(count, Math.min(cluster.declared, cluster.nodes.maxReplicas));
    expect(cluster.settle()).toBe(count);
  },
);

test.each([
  [1, ""],
  [100, "DisksFilling"],
])(
  "a nearly full shared disk causes a scale-out only if the node's own data is large: %i GiB, reason %j",
  (dataGib, says) => {
    const cluster = new Growing(3, 8);
    cluster.claims = [0, 1, 2].map((i) => ({
      metadata: { name: `data-demo-nodes-${i}`, labels: { "app.kubernetes.io/component": "node" } },
      spec: { resources: { requests: { storage: "10Gi" } } },
    }));
    const disk = { state: "Ok", sizeBytes: 1024 * GIB, availableBytes: 40 * GIB };
    const idle = { tables: [], opsPerSecond: 0, connectedClients: 0, memoryBytes: 0 };
    cluster.over = () => ({ load: { ...idle, disk, diskBytes: dataGib * GIB, roomBytes: 30 * GIB } });
    cluster.reconcile();
    expect(cluster.says).toBe(says);
  },
);
