import { describe, expect, test } from "vitest";
import type {
  ClusterObservation,
  Pod,
  StatefulSet,
} from "../../../../../operator/controllers/core/cluster-observation.ts";
import { type Blocker, retry } from "../../../../../operator/controllers/core/task.ts";
import { planUpdate } from "../../../../../operator/controllers/pods/core/plan-update.ts";
import type { ClusterBlueprint } from "../../../../../operator/resources/cluster-blueprint.ts";
import { inputHash } from "../../../../../operator/resources/pod-inputs.ts";
import {
  CLUSTER_ID,
  leads,
  memberReply,
  observe,
  readyPods,
} from "../../../../support/operator/cluster-observations.ts";

const ROLES = ["etcd", "manager", "node"] as const;
type Role = (typeof ROLES)[number];
const SETS: Readonly<Record<Role, string>> = { etcd: "demo-etcd", manager: "demo-manager", node: "demo-nodes" };

function blueprintOf({ spec }: ClusterObservation): ClusterBlueprint {
  return {
    namespace: "team",
    name: "demo",
    spec,
    clusterId: CLUSTER_ID,
    isBootstrapped: true,
    version: "0.1.0",
    image: "new",
    etcdImage: "etcd",
    clusterDomain: "cluster.local",
    etcdCas: ["a1"],
    hasEtcdCertificate: false,
    nodeFlags: {},
  };
}

const UNSCHEDULABLE = { conditions: [{ type: "PodScheduled", status: "False", reason: "Unschedulable" }] };

interface Changes {
  /** Pods with an outdated input hash. */
  readonly old?: readonly string[];
  /** Pods with the input hash of a failed update, which is newer than that of `old` but is not the desired one. */
  readonly failed?: readonly string[];
  /** Pods that Kubernetes cannot schedule. */
  readonly unschedulable?: readonly string[];
  readonly unready?: readonly string[];
  /** The creation timestamp of all pods. */
  readonly made?: string;
  readonly missing?: readonly string[];
  /** StatefulSets whose update strategy is OnDelete. */
  readonly open?: readonly string[];
  readonly spec?: object;
  /** Pods whose StatefulSet revision is outdated, regardless of their input hash. */
  readonly behind?: readonly string[];
  readonly restartBlocker?: Blocker;
  /**
   * `at` is the time of a `kubectl rollout restart` of all StatefulSets.
   * `since` is the `pika.io/restarts-since` annotation, up to which the operator ignores such requests.
   */
  readonly restart?: { readonly at: string; readonly since?: string };
  /** Pods that were created after the `kubectl rollout restart`. */
  readonly restarted?: readonly string[];
  readonly over?: Partial<ClusterObservation>;
}

/** Plans an update for a cluster whose pods all exist, are up to date and are ready, except for the given changes. */
function plan({
  old = [],
  behind = [],
  failed = [],
  unschedulable = [],
  unready = [],
  made,
  missing = [],
  open = [],
  spec = {},
  restartBlocker,
  restart,
  restarted = [],
  over = {},
}: Changes) {
  const bare = observe(spec, { manager: leads(3) });
  const blueprint = blueprintOf(bare);
  const restartedAt = restart ? { "kubectl.kubernetes.io/restartedAt": restart.at } : {};
  const pods = ROLES.flatMap((role) =>
    readyPods(role, 3).map((pod): Pod => {
      const name = pod.metadata.name ?? "";
      const hash = failed.includes(name) ? "failed" : old.includes(name) ? "old" : inputHash(blueprint, role);
      const annotations = { "pika.io/input-hash": hash, ...(restarted.includes(name) ? restartedAt : {}) };
      return {
        metadata: {
          ...pod.metadata,
          ...(made === undefined ? {} : { creationTimestamp: made }),
          annotations,
          ownerReferences: [{ uid: SETS[role] }],
          labels: { ...pod.metadata.labels, "controller-revision-hash": behind.includes(name) ? "r1" : "r2" },
        },
        ...(unready.includes(name) ? {} : { status: unschedulable.includes(name) ? UNSCHEDULABLE : pod.status }),
      } as unknown as Pod;
    }),
  ).filter(({ metadata }) => !missing.includes(metadata.name ?? ""));
  const sets = ROLES.map((role) => ({
    metadata: {
      name: SETS[role],
      uid: SETS[role],
      generation: 2,
      labels: { "app.kubernetes.io/component": role },
      creationTimestamp: "2026-01-02T03:04:05Z",
      annotations: restart?.since === undefined ? {} : { "pika.io/restarts-since": restart.since },
    },
    spec: {
      replicas: 3,
      updateStrategy: { type: open.includes(SETS[role]) ? "OnDelete" : "RollingUpdate" },
      template: { metadata: { annotations: { "pika.io/input-hash": inputHash(blueprint, role), ...restartedAt } } },
    },
    status: { observedGeneration: 2, currentRevision: "r1", updateRevision: "r2" },
  })) as unknown as StatefulSet[];
  const plan = planUpdate({ ...bare, pods, sets, ...over }, blueprint, restartBlocker);
  const { reason } = plan.result.kind === "Complete" ? { reason: "" } : plan.result;
  const batch = plan.next?.batch?.candidates.map(({ metadata }) => metadata.name);
  return { reason, open: [...plan.openSets], next: plan.next?.pod.metadata.name, isBroken: plan.next?.isBroken, batch };
}

const NODES = ["demo-nodes-0", "demo-nodes-1", "demo-nodes-2"];

describe("a rolling update", () => {
  test("plans no restart if every pod is up to date", () => {
    expect(plan({})).toEqual({ reason: "", open: [], next: undefined, isBroken: undefined });
  });

  test("switches the StatefulSet to OnDelete before it evicts a pod, and switches it back once the new pod exists", () => {
    expect(plan({ old: NODES })).toMatchObject({ reason: "Updating", open: ["demo-nodes"], next: undefined });
    expect(plan({ old: NODES, open: ["demo-nodes"] })).toMatchObject({ next: "demo-nodes-2", isBroken: false });
    const gone = { old: NODES.slice(0, 2), missing: ["demo-nodes-2"], open: ["demo-nodes"] };
    expect(plan(gone)).toMatchObject({ open: ["demo-nodes"], next: undefined });
    const made = { old: NODES.slice(0, 2), unready: ["demo-nodes-2"], open: ["demo-nodes"] };
    expect(plan(made)).toMatchObject({ open: [], next: undefined });
  });

  test("restarts a draining node last", () => {
    const manager = leads(3, { members: [memberReply("demo-nodes-2", { state: "draining" })] });
    const next = (old: readonly string[]) => plan({ old, open: ["demo-nodes"], over: { manager } }).next;
    expect([next(NODES), next(["demo-nodes-2"])]).toEqual(["demo-nodes-1", "demo-nodes-2"]);
  });

  test("does not let the StatefulSet create pods from the new template while the next pod's restart is blocked", () => {
    const restartBlocker = retry("RestartUnsafe", "4 slots would have no leader");
    for (const open of [[], ["demo-nodes"]]) {
      expect(plan({ old: NODES, open, restartBlocker })).toMatchObject({
        reason: "RestartUnsafe",
        open: [],
        next: undefined,
      });
    }
    const isGone = { old: NODES.slice(0, 2), missing: ["demo-nodes-2"], open: ["demo-nodes"], restartBlocker };
    expect(plan(isGone)).toMatchObject({ reason: "Updating", open: ["demo-nodes"] });
  });

  test("never evicts a pod whose claim is being deleted, whether the pod is healthy or broken", () => {
    const open = ["demo-nodes"];
    const dying = { metadata: { name: "data-demo-nodes-2", deletionTimestamp: "2026-01-02T03:04:06Z" } };
    const over = { claims: [dying] as never };
    expect(plan({ old: NODES, open, over })).toMatchObject({ reason: "Updating", next: undefined });
    expect(plan({ old: NODES, unready: ["demo-nodes-2"], open, over })).toMatchObject({ next: undefined });
    expect(plan({ old: NODES, unready: ["demo-nodes-1"], open, over })).toMatchObject({ next: "demo-nodes-1" });
  });

  test("restarts a broken pod first, and no healthy pod while another is not ready", () => {
    const open = ["demo-nodes"];
    const failed = { old: NODES.slice(0, 2), failed: ["demo-nodes-2"], open };
    expect(plan({ ...failed, unready: ["demo-nodes-2"] })).toMatchObject({ next: "demo-nodes-2", isBroken: true });
    expect(plan({ old: NODES, unready: ["demo-nodes-0"], open })).toMatchObject({
      next: "demo-nodes-0",
      isBroken: true,
    });
    expect(plan({ old: NODES.slice(0, 2), unready: ["demo-nodes-2"], open })).toMatchObject({ next: undefined });
    expect(plan({ old: NODES, unready: ["demo-manager-1"], open })).toMatchObject({ next: undefined });
  });

  test("restarts managers even while nodes are broken, so that a release that breaks nodes can be rolled back", () => {
    const managers = ["demo-manager-0", "demo-manager-1", "demo-manager-2"];
    const open = ["demo-manager"];
    const broken = { failed: ["demo-nodes-2"], open };
    expect(plan({ ...broken, old: managers, unready: ["demo-nodes-2"] }).next).toBe("demo-manager-2");
    expect(plan({ ...broken, old: managers, missing: ["demo-nodes-2"] }).next).toBe("demo-manager-2");
    expect(plan({ ...broken, old: managers, unready: ["demo-etcd-1"] }).next).toBeUndefined();
    expect(plan({ ...broken, open: ["demo-nodes"], unready: ["demo-nodes-2"] }).next).toBe("demo-nodes-2");
  });

  test("does not treat a pod that has just started as broken", () => {
    const { nowMs } = observe();
    const restarted = (agoMs: number) => {
      const made = new Date(nowMs - agoMs).toISOString();
      return plan({ old: NODES, unready: ["demo-nodes-0"], open: ["demo-nodes"], made });
    };
    expect(restarted(5_000)).toMatchObject({ next: "demo-nodes-0", isBroken: false });
    expect(restarted(70_000)).toMatchObject({ next: "demo-nodes-0", isBroken: true });
  });

  test("stops at an updated pod that does not get ready, and pods recreated meanwhile keep their old revision", () => {
    const open = ["demo-nodes"];
    const stopped = { old: NODES.slice(0, 2), unschedulable: ["demo-nodes-2"], open };
    expect(plan({ ...stopped, unready: ["demo-nodes-0"] })).toMatchObject({ reason: "Updating", next: undefined });
    expect(plan({ ...stopped, unready: ["demo-nodes-0"] }).open).toEqual([]);
    const silent = { old: NODES.slice(0, 2), unready: ["demo-nodes-0", "demo-nodes-2"] };
    expect(plan({ ...silent, open })).toMatchObject({ next: undefined, open: [] });
    expect(plan({ ...stopped, unready: NODES.slice(0, 2) })).toMatchObject({ next: undefined, open: [] });
  });

  test("does not wait for an updated etcd member while all members are unready, because it cannot get ready without a quorum", () => {
    const all = ["demo-etcd-0", "demo-etcd-1", "demo-etcd-2"];
    const open = ["demo-etcd"];
    expect(plan({ old: all.slice(1), unready: all, open })).toMatchObject({ next: "demo-etcd-1", isBroken: true });
  });

  test("restarts an unschedulable pod even for a template change that normally needs no restart", () => {
    const behind = ["demo-etcd-0", "demo-etcd-1"];
    expect(plan({ behind })).toMatchObject({ reason: "", next: undefined });
    const unschedulable = ["demo-etcd-0"];
    expect(plan({ behind, unschedulable, open: ["demo-etcd"] })).toMatchObject({ next: "demo-etcd-0", isBroken: true });
    expect(plan({ unschedulable, open: ["demo-etcd"] })).toMatchObject({ reason: "", next: undefined });
  });

  test("lets a StatefulSet use the newest pod template if it keeps failing to create a missing pod", () => {
    const refused = { missing: ["demo-nodes-2"], over: { shortSets: new Set(["demo-nodes"]) } };
    const refusals = new Map([["demo-nodes", "the newest template exceeds a quota"]]);
    expect(plan({ ...refused, over: { ...refused.over, refusals } }).open).toEqual([]);
    expect(plan(refused).open).toEqual(["demo-nodes"]);
    expect(plan({ missing: ["demo-nodes-2"] }).open).toEqual([]);
    expect(plan({ ...refused, unschedulable: ["demo-nodes-1"] }).open).toEqual([]);
    expect(plan({ ...refused, spec: { update: { paused: true } } }).open).toEqual([]);
  });

  test("restarts etcd first, then the managers, then the nodes", () => {
    const open = Object.values(SETS);
    expect(plan({ old: [...NODES, "demo-manager-0", "demo-etcd-1"], open }).next).toBe("demo-etcd-1");
    expect(plan({ old: [...NODES, "demo-manager-0"], open }).next).toBe("demo-manager-0");
  });

  test("waits while replicas are behind, no manager leads, or updates are paused", () => {
    const open = ["demo-nodes"];
    const behind = leads(3, { slots: { total: 8, withLeader: 8, underReplicated: 1, lost: 0 } });
    expect(plan({ old: NODES, open, over: { manager: behind } }).next).toBeUndefined();
    const lost = leads(3, { slots: { total: 8, withLeader: 7, underReplicated: 1, lost: 1 } });
    expect(plan({ old: NODES, open, over: { manager: lost } }).next).toBe("demo-nodes-2");
    const down = { kind: "Unavailable", message: "no manager is ready" } as const;
    expect(plan({ old: NODES, open, over: { manager: down } }).next).toBeUndefined();
    expect(plan({ old: NODES, spec: { update: { paused: true } } })).toMatchObject({ reason: "", next: undefined });
  });
});

describe("kubectl rollout restart", () => {
  const [at, since] = ["2026-01-02T03:04:00Z", "never"];
  const all = ROLES.flatMap((role) => [0, 1, 2].map((i) => `${SETS[role]}-${i}`));

  test("restarts the pods one at a time, each once", () => {
    const open = Object.values(SETS);
    expect(plan({ restart: { at, since } })).toMatchObject({ open: ["demo-etcd"], next: undefined });
    expect(plan({ restart: { at, since }, open })).toMatchObject({ next: "demo-etcd-2" });
    const restarted = all.filter((name) => !NODES.includes(name));
    expect(plan({ restart: { at, since }, open, restarted })).toMatchObject({ next: "demo-nodes-2" });
    expect(plan({ restart: { at, since }, restarted: all })).toMatchObject({ reason: "", open: [] });
  });

  test("is ignored if it was run before the operator was upgraded to a version that supports it", () => {
    expect(plan({ restart: { at } })).toMatchObject({ reason: "", open: [] });
    expect(plan({ restart: { at, since: at } })).toMatchObject({ reason: "", open: [] });
  });

  test("is not blocked by pods that were already broken, but stops if a restarted pod stays unready", () => {
    const changes = {
      restart: { at, since },
      open: ["demo-nodes"],
      restarted: all.filter((name) => !NODES.includes(name)),
    };
    const unschedulable = ["demo-nodes-0", "demo-nodes-1"];
    expect(plan({ ...changes, unschedulable })).toMatchObject({ next: "demo-nodes-0", isBroken: true });
    const restarted = [...changes.restarted, "demo-nodes-2"];
    const stopped = plan({ ...changes, restarted, unready: ["demo-nodes-2"] });
    expect(stopped).toMatchObject({ reason: "Updating", next: undefined });
  });
});

describe("update.maxUnavailable", () => {
  const spec = { update: { maxUnavailable: 3 } };
  const old = ["demo-nodes-0", "demo-nodes-1"];
  const open = Object.values(SETS);
  const members = NODES.map((name, i) => memberReply(name, i < 2 ? { replicas: 4 } : { state: "draining" }));
  const scalingIn = { spec: { ...spec, nodes: { replicas: 2 } }, over: { manager: leads(3, { members }) } };

  test("lets outdated nodes restart in a batch once the first updated node is ready", () => {
    expect(plan({ spec, old, open })).toMatchObject({ next: "demo-nodes-1", batch: ["demo-nodes-0"] });
  });

  test.each<[string, Changes]>([
    ["if maxUnavailable is unset", { old }],
    ["if it is the first to get the new version", { spec, old: [...old, "demo-nodes-2"] }],
    ["if it is broken", { spec, old, unready: ["demo-nodes-1"] }],
    ["while a scale-in stops an empty node", { ...scalingIn, old }],
    ["if it is a manager", { spec, old: ["demo-manager-0", "demo-manager-1"] }],
  ])("a pod restarts alone %s", (_, changes) => {
    expect(plan({ ...changes, open })).toMatchObject({ next: expect.any(String), batch: undefined });
  });
});
