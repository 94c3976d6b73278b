/**
 * Tests on a whole Kubernetes that a cluster's data survives changes to the PikaCluster, scaling, lost volumes and etcd failures.
 * The suites share one Kubernetes and one operator, and each has its own namespace.
 * The tests that inject no faults also run on the Kubernetes in KUBECONFIG.
 */

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { Cluster } from "../kube/cluster/cluster.ts";
import { hasCluster, hasKubernetes } from "../kube/cluster/needs.ts";
import type { KubeObject } from "../kube/control-plane/kube-api.ts";
import { pikaCluster, pikaTable } from "../kube/ground/manifests.ts";
import { type OwnStage, Stage, SYSTEM } from "../kube/stage/stage.ts";
import { StageNamespace } from "../kube/stage/stage-namespace.ts";
import { sayNotRun } from "../support/not-run.ts";
import { followNodePorts } from "./external-access.ts";
import { testLargeExamples } from "./large-examples.ts";

/**
 * The suites mostly wait, so they run concurrently.
 * The tests within a suite build on each other, and use this option to run in order.
 */
const IN_ORDER = { concurrent: false };
const KEYS = Array.from({ length: 200 }, (_, i) => `key:${i}`);
const API = "pika.io/v1alpha1";

/** A cluster with one manager and one etcd member, and a table with two replicas. */
const SMALL = [
  pikaCluster("demo", {
    nodes: { replicas: 3, storage: { size: "1Gi" }, config: { cacheBytes: "16Mi" } },
    manager: { replicas: 1 },
    etcd: { managed: { replicas: 1 } },
  }),
  pikaTable("default", { access: "Open", slots: 8, replicas: 2 }),
];

const hasAny = hasKubernetes();
/** Whether the tests run on the test cluster, where they may wipe volumes. */
const hasOwn = hasAny && hasCluster("lost volumes, of nodes and of etcd, and the large examples");

let stage: Stage;

/** Returns the test cluster, for injecting faults. Throws if the tests run on the Kubernetes in KUBECONFIG. */
function own(): Cluster {
  if (!stage.cluster) throw new Error("this is somebody's own Kubernetes");
  return stage.cluster;
}

async function open(name: string): Promise<StageNamespace> {
  return await new StageNamespace(stage, name).create();
}

async function writeKeys(namespace: StageNamespace): Promise<void> {
  await namespace.reachable("demo");
  const pairs = KEYS.flatMap((key) => [key, `value of ${key}`]);
  expect(await namespace.redis("demo", "mset", ...pairs)).toBe("OK");
}

async function checkKeys(namespace: StageNamespace): Promise<void> {
  await namespace.reachable("demo");
  const values = (await namespace.redis("demo", "mget", ...KEYS)).split("\n");
  expect(values).toEqual(KEYS.map((key) => `value of ${key}`));
}

interface StorageClass extends KubeObject {
  readonly allowVolumeExpansion?: boolean;
}

interface StatefulSet extends KubeObject {
  readonly spec: { readonly replicas: number };
  readonly status: { readonly readyReplicas?: number };
}

const IS_DEFAULT_CLASS = "storageclass.kubernetes.io/is-default-class";

/** Returns the UID of each node's PVC, by PVC name. */
async function volumesOf(namespace: StageNamespace): Promise<Record<string, string>> {
  const own = (await namespace.claims()).filter(({ metadata }) => metadata.name.startsWith("data-demo-nodes-"));
  return Object.fromEntries(own.map(({ metadata }) => [metadata.name, metadata.uid]));
}

/** Returns the reason why volumes of the default StorageClass cannot be expanded, or undefined if they can. */
async function whyNoGrowth(): Promise<string | undefined> {
  const { items } = await stage.get<{ readonly items: readonly StorageClass[] }>(
    "/apis/storage.k8s.io/v1/storageclasses",
  );
  const found = items.find(({ metadata }) => metadata.annotations?.[IS_DEFAULT_CLASS] === "true");
  if (found?.allowVolumeExpansion) return undefined;
  return found ? `StorageClass ${found.metadata.name} does not grow volumes` : "there is no default StorageClass";
}

describe.runIf(hasAny)("on a full Kubernetes cluster", () => {
  beforeAll(async () => {
    stage = await Stage.openFor(["data", "nodes"]);
    await stage.installFor();
  });
  afterAll(() => stage?.stop());

  describe.concurrent("stored keys", () => {
    let place: StageNamespace;
    beforeAll(async () => {
      place = await open("data");
      await place.applySpreadQuickstart();
      await place.ready("demo", ["default", "orders"]);
      await writeKeys(place);
    });
    // This suite finishes last, so it needs no afterAll. Stopping the stage removes its namespace.

    test("survive a rolling update, in which writers get no error reply", IN_ORDER, async () => {
      await place.until("demo", { type: "FailoverEnabled", status: "True" });
      const client = await place.client("demo");
      const load = await client.load("update", { writers: 4, restMs: 10 });
      const before = await place.pods("node");
      await place.edit("demo", { nodes: { config: { cacheBytes: "65Mi" } } });
      await place.ready("demo");
      const report = await load.stop();
      expect(report.errorReplies).toEqual({});
      expect(report.reconnects).toBeGreaterThanOrEqual(4);
      expect(await client.faults(report)).toEqual([]);
      const after = await place.pods("node");
      expect(after).toHaveLength(3);
      const kept = new Set(before.map(({ metadata }) => metadata.uid));
      expect(after.filter(({ metadata }) => kept.has(metadata.uid))).toEqual([]);
      await checkKeys(place);
    });

    test(
      "survive a manual scale-in of the StatefulSet while the operator is down, and all nodes return",
      IN_ORDER,
      async () => {
        const system = new StageNamespace(stage, SYSTEM);
        const setOperators = (count: number) =>
          system.kubectl(["scale", "deployment/pika-operator", `--replicas=${count}`]);
        const path = `/apis/apps/v1/namespaces/${place.name}/statefulsets/demo-nodes`;
        await setOperators(0);
        await system.podsGone("app.kubernetes.io/name=pika-operator");
        await place.kubectl(["scale", "statefulset/demo-nodes", "--replicas=1"]);
        await place.wait("two nodes to go", async () => (await place.pods("node")).length === 1);
        await setOperators(1);
        const isBack = async () => {
          const { spec, status } = await stage.get<StatefulSet>(path);
          return spec.replicas === 3 && status.readyReplicas === 3;
        };
        await place.wait("three nodes", isBack);
        await place.ready("demo");
        await checkKeys(place);
      },
    );

    test("survive a volume expansion, which restarts no pod", IN_ORDER, async (context) => {
      const reason = await whyNoGrowth();
      if (reason !== undefined) {
        // The test cluster supports volume expansion, so the test may be skipped only on the Kubernetes in KUBECONFIG.
        if (stage.cluster) throw new Error(reason);
        sayNotRun("volumes that grow", reason);
        return context.skip(reason);
      }
      const before = (await place.pods("node")).map(({ metadata }) => metadata.uid);
      await place.edit("demo", { nodes: { storage: { size: "11Gi" } } });
      const areGrown = async (): Promise<boolean> => {
        const own = (await place.claims()).filter(({ metadata }) => metadata.name.startsWith("data-demo-nodes-"));
        return own.length === 3 && own.every(({ status }) => status.capacity?.storage === "11Gi");
      };
      await place.wait("the volumes to grow", areGrown);
      await place.ready("demo");
      expect((await place.pods("node")).map(({ metadata }) => metadata.uid)).toEqual(before);
      await checkKeys(place);
    });

    test("survive a suspension of the cluster", IN_ORDER, async () => {
      await place.edit("demo", { suspend: true });
      await place.podsGone("pika.io/cluster=demo");
      await place.edit("demo", { suspend: false });
      await place.ready("demo");
      await checkKeys(place);
    });

    test("survive when the PikaCluster is deleted and recreated", IN_ORDER, async () => {
      const idOf = () => place.kubectl(["get", "pikacluster/demo", "-o", "jsonpath={.status.clusterID}"]);
      const id = await idOf();
      await place.kubectl(["delete", "pikacluster/demo", "--timeout=200s"]);
      await place.podsGone("pika.io/cluster=demo");
      await place.applySpreadQuickstart();
      await place.wait("the same id", async () => (await idOf()) === id);
      await place.ready("demo");
      await checkKeys(place);
    });

    test(
      "are deleted with their volumes under deletionPolicy Delete, so a recreated cluster is new and empty",
      IN_ORDER,
      async () => {
        const { clusterID } = await place.status("demo");
        await place.edit("demo", { deletionPolicy: "Delete" });
        await place.ready("demo");
        const volumes = (await place.claims()).map(({ spec }) => `pv/${spec.volumeName}`);
        expect(volumes).toHaveLength(6);
        await place.kubectl(["delete", "pikacluster/demo", "--timeout=200s"]);
        const isGone = async () => (await place.claims()).length === 0;
        await place.wait("the claims to go", isGone);
        await place.kubectl(["wait", "--for=delete", "--timeout=200s", ...volumes]);
        await place.applySpreadQuickstart();
        const isAnother = async () => ![undefined, clusterID].includes((await place.status("demo")).clusterID);
        await place.wait("another id", isAnother);
        await place.ready("demo", ["default", "orders"]);
        await place.reachable("demo");
        expect(await place.redis("demo", "dbsize")).toBe("0");
      },
    );
  });

  describe.concurrent("adding and removing nodes", () => {
    let place: StageNamespace;
    beforeAll(async () => {
      place = await open("nodes");
      await place.apply(...SMALL);
      await place.ready("demo", ["default"]);
      await writeKeys(place);
    });
    afterAll(() => place?.end());

    /** Returns the node id that the pod logged at its last start. */
    const idOf = async (pod: string): Promise<string> => {
      const lines = (await place.kubectl(["logs", pod])).split("\n").filter((line) => line.includes('"node ready"'));
      return (JSON.parse(lines.at(-1) ?? "{}") as { node?: string }).node ?? "";
    };
    const balanced = (nodes: number) => place.balanced("demo", { nodes, replicas: 16 });
    const scale = async (replicas: number): Promise<void> => {
      await place.kubectl(["scale", "pikacluster/demo", `--replicas=${replicas}`]);
      await place.ready("demo");
      await balanced(replicas);
      await checkKeys(place);
    };

    test.runIf(hasOwn)(
      "a Redis Cluster client outside the pod network reaches every node through its NodePort",
      IN_ORDER,
      async () => {
        await followNodePorts(own(), place, KEYS);
        await checkKeys(place);
      },
    );

    test(
      "scaling 5 → 3 → 5 with retained volumes moves the data, and returning pods join as new nodes",
      IN_ORDER,
      async () => {
        await scale(5);
        // MajorityOnOneMachine is valid too, because the scheduler may put three of the five pods on one of the three machines.
        const spread = (await place.status("demo")).conditions?.find(({ type }) => type === "ReplicasSpread");
        expect(spread?.reason).toMatch(hasOwn ? /^(AcrossZones|MajorityOnOneMachine)$/ : /./);
        const [old, kept] = [await idOf("demo-nodes-4"), await volumesOf(place)];
        await scale(3);
        expect(await volumesOf(place)).toEqual(kept);
        await scale(5);
        expect(await idOf("demo-nodes-4")).not.toBe(old);
        expect(await place.kubectl(["logs", "demo-nodes-4"])).toContain(`retired-${old}`);
        expect(await volumesOf(place)).toEqual(kept);
      },
    );

    test(
      "onScaleIn Delete deletes the volumes of removed nodes, and a suspension keeps all other volumes",
      IN_ORDER,
      async () => {
        const all = await volumesOf(place);
        await place.edit("demo", { nodes: { replicas: 4, storage: { onScaleIn: "Delete" } } });
        await place.ready("demo");
        const { "data-demo-nodes-4": _, ...left } = all;
        const isGone = async () => Object.keys(await volumesOf(place)).length === 4;
        await place.wait("one volume to go", isGone);
        expect(await volumesOf(place)).toEqual(left);
        await place.edit("demo", { suspend: true });
        await place.until("demo", { status: "True", reason: "Suspended" });
        expect(await volumesOf(place)).toEqual(left);
        await place.edit("demo", { suspend: false });
        await place.until("demo", { status: "True", reason: "Ready" });
        expect(await volumesOf(place)).toEqual(left);
        await checkKeys(place);
      },
    );

    test.runIf(hasOwn)(
      "a node that loses its volume rejoins with a new node id and receives replicas again",
      IN_ORDER,
      async () => {
        const old = await idOf("demo-nodes-1");
        const pod = await place.pod("demo-nodes-1");
        await own().loseDisks([`${place.name}/demo-nodes-1`]);
        await place.startedAgain(pod);
        const isNew = async () => ![old, ""].includes(await idOf("demo-nodes-1").catch(() => ""));
        await place.wait("another node in that pod", isNew);
        await balanced(4);
        await place.ready("demo");
        await checkKeys(place);
      },
    );
  });

  describe.runIf(hasOwn)("etcd failures", { concurrent: true }, () => {
    let place: StageNamespace;
    beforeAll(async () => {
      place = await open("metadata");
      await place.applySpreadQuickstart();
      await place.ready("demo", ["default", "orders"]);
      await place.reachable("demo");
      expect(await redis("set", "kept", "before")).toBe("OK");
    });

    const redis = (...args: readonly string[]) => place.redis("demo", ...args);
    const uidOf = async (pod: string): Promise<string | undefined> =>
      (await place.pods("etcd")).find(({ metadata }) => metadata.name === pod)?.metadata.uid;
    /**
     * Wipes the volumes of these etcd pods and deletes the pods.
     * All are wiped at once, or the operator might replace the first member before the second is lost.
     */
    const lose = async (...pods: readonly string[]): Promise<void> => {
      await own().loseDisks(pods.map((pod) => `${place.name}/${pod}`));
      await place.kubectl(["delete", "pod", ...pods, "--grace-period=0", "--force", "--wait=false"]);
    };
    const areReady = async (): Promise<boolean> =>
      (await place.pods("etcd")).filter(({ status }) => status.containerStatuses?.[0]?.ready).length === 3;

    test("a member that loses its volume is replaced automatically, without data loss", IN_ORDER, async () => {
      const before = await place.status("demo");
      const pod = await place.pod("demo-etcd-1");
      await lose("demo-etcd-1");
      await place.startedAgain(pod);
      await place.ready("demo");
      const after = await place.status("demo");
      expect(after.clusterID).toBe(before.clusterID);
      expect(after.epoch).toBeGreaterThanOrEqual(before.epoch ?? 1);
      expect(await redis("get", "kept")).toBe("before");
    });

    test("the new member counts towards the quorum, so a table is created while another hangs", IN_ORDER, async () => {
      await place.wait("three members", areReady);
      using _frozen = await own().freezePod(`${place.name}/demo-etcd-0`);
      const spec = { clusterRef: { name: "demo" }, slots: 1, replicas: 2 };
      await place.apply({ apiVersion: API, kind: "PikaTable", metadata: { name: "quorum" }, spec });
      await place.until("quorum", { status: "True" }, "pikatables");
    });

    test("two members that are killed together during a change resume from their volumes", IN_ORDER, async () => {
      const pods = ["demo-etcd-0", "demo-etcd-2"];
      await place.wait("three members", areReady);
      const before = await Promise.all(pods.map((pod) => place.pod(pod)));
      const spec = { clusterRef: { name: "demo" }, slots: 8, replicas: 2, leaders: "Spread" };
      await place.apply({ apiVersion: API, kind: "PikaTable", metadata: { name: "amid" }, spec });
      await own().killInPods(
        "etcd",
        pods.map((pod) => `${place.name}/${pod}`),
      );
      expect(await redis("set", "kept", "meanwhile")).toBe("OK");
      for (const pod of before) await place.startedAgain(pod);
      await place.ready("demo", ["default", "orders", "amid"]);
      expect(await Promise.all(pods.map(uidOf))).toEqual(before.map(({ metadata }) => metadata.uid));
      expect(await redis("get", "kept")).toBe("meanwhile");
    });

    test(
      "if two of three members lose their volumes, the cluster reports EtcdQuorumLost and keeps serving clients",
      IN_ORDER,
      async () => {
        await place.until("demo", { type: "Balanced", status: "True" });
        await lose("demo-etcd-0", "demo-etcd-2");
        const lost = { type: "Stalled", status: "True", reason: "EtcdQuorumLost" } as const;
        const { message } = await place.until("demo", lost);
        expect(message).toMatch(/2 of 3 etcd members lost their volumes \(demo-etcd-0, demo-etcd-2\)/);
        expect(message).toContain("keep data-demo-etcd-1, data-demo-nodes-*");
        expect(await redis("get", "kept")).toBe("meanwhile");
        expect(await redis("set", "kept", "without metadata")).toBe("OK");
        // A recreated pod still has an empty volume, so it must wait, and the cluster must keep reporting EtcdQuorumLost.
        const uid = await uidOf("demo-etcd-0");
        await place.kubectl(["delete", "pod", "demo-etcd-0", "--wait=false"]);
        const isNew = async () => ![undefined, uid].includes(await uidOf("demo-etcd-0"));
        await place.wait("another pod demo-etcd-0", isNew);
        await place.until("demo", lost);
        expect(await redis("get", "kept")).toBe("without metadata");
        await place.end();
      },
    );

    // This is the shortest of the concurrent suites, so the large examples run at its end and use the CPU that it frees.
    describe("the large example manifests", IN_ORDER, () => testLargeExamples(() => stage as OwnStage));
  });
});
