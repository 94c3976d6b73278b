/** Tests the operator on a real API server while a running cluster is changed, suspended, deleted and recreated. */

import { beforeEach, describe, expect, test } from "vitest";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useGround } from "../ground/ground-hooks.ts";
import { pikaCluster } from "../ground/manifests.ts";
import { conditionOf, type OperatorPlace, readSpreadQuickstart } from "../ground/operator-ground.ts";

interface StatefulSet extends KubeObject {
  readonly spec: {
    readonly replicas: number;
    readonly updateStrategy: { readonly type: string; readonly rollingUpdate?: { readonly partition: number } };
  };
}

interface Pod extends KubeObject {
  readonly spec: { readonly containers: readonly { readonly image: string }[] };
}

interface Budget extends KubeObject {
  readonly spec: { readonly maxUnavailable: number };
}

interface Scale extends KubeObject {
  readonly spec: { readonly replicas: number };
  readonly status: { readonly replicas: number; readonly selector: string };
}

interface Claim extends KubeObject {
  readonly metadata: KubeObject["metadata"] & { readonly ownerReferences?: readonly { readonly kind: string }[] };
}

describe.runIf(hasControlPlane())("changes to a running cluster", () => {
  const ground = useGround();
  let place: OperatorPlace;
  beforeEach(async () => {
    place = await ground.place();
    await place.operator();
    await place.apply(readSpreadQuickstart());
    await place.ready("pikaclusters", "demo");
  }, 60_000);

  const podsOf = async (role: string): Promise<readonly Pod[]> => {
    const pods = await place.list<Pod>("v1", "pods");
    return pods.filter(({ metadata }) => metadata.labels?.["app.kubernetes.io/component"] === role);
  };
  const imagesOf = async (role: string): Promise<string[]> =>
    (await podsOf(role)).map(({ spec }) => spec.containers[0]?.image ?? "").sort();
  const replicas = async (name: string): Promise<StatefulSet> =>
    await place.api.get<StatefulSet>(place.path("apps/v1", "statefulsets", name));
  const edit = (spec: object): Promise<void> => place.edit("pikaclusters", "demo", { spec });
  const remove = () => place.api.delete(place.path("pika.io/v1alpha1", "pikaclusters", "demo"));
  /**
   * Waits until all pods are gone, and then for another second.
   * A cluster created afterwards is strictly newer than all leftover objects.
   */
  const untilGone = async (): Promise<void> => {
    await waitFor(async () => (await place.list("v1", "pods")).length === 0, { timeoutMs: 45_000 });
    // Kubernetes' creation timestamps have a resolution of one second.
    const made = Date.now();
    await waitFor(() => Date.now() > made + 1100);
  };

  test("a new image is rolled out to all manager and node pods, but not to etcd", async () => {
    const before = await podsOf("node");
    await edit({ image: "localhost/pika:next" });
    const cluster = await place.ready("pikaclusters", "demo");
    for (const role of ["manager", "node"]) {
      expect(await imagesOf(role)).toEqual(Array(3).fill("localhost/pika:next"));
    }
    expect(await imagesOf("etcd")).toEqual(Array(3).fill("localhost/etcd:test"));
    const after = await podsOf("node");
    expect(after.map(({ metadata }) => metadata.uid)).not.toEqual(before.map(({ metadata }) => metadata.uid));
    expect(cluster.status).toMatchObject({ nodes: { updated: 3, summary: "3/3" } });
    const { spec } = await replicas("demo-nodes");
    expect(spec.updateStrategy).toMatchObject({ type: "RollingUpdate", rollingUpdate: { partition: 3 } });
  }, 300_000);

  test("obsolete NetworkPolicies and PodDisruptionBudgets are deleted, and foreign ones are kept", async () => {
    const policies = async () =>
      (await place.list<KubeObject>("networking.k8s.io/v1", "networkpolicies")).map(({ metadata }) => metadata.name);
    const budgets = async () =>
      (await place.list<KubeObject>("policy/v1", "poddisruptionbudgets")).map(({ metadata }) => metadata.name);
    expect(await policies()).toEqual(["demo-etcd", "demo-manager", "demo-nodes"]);
    const foreign = { metadata: { name: "theirs", labels: { "pika.io/cluster": "demo" } }, spec: { podSelector: {} } };
    await place.api.post(place.path("networking.k8s.io/v1", "networkpolicies"), foreign);
    await edit({ networkPolicy: { enabled: false }, manager: { replicas: 1 } });
    await waitFor(async () => (await policies()).join() === "theirs", {
      timeoutMs: 30_000,
      what: "no policies of ours",
    });
    await waitFor(async () => (await budgets()).join() === "demo-etcd,demo-nodes", { timeoutMs: 30_000 });
    await edit({ networkPolicy: { enabled: true } });
    await waitFor(async () => (await policies()).length === 4, { timeoutMs: 30_000 });
  }, 120_000);

  test("a rollout that is stuck at an unready pod leaves the other pods on the old revision, even if one of them is recreated", async () => {
    for (const table of ["default", "orders"]) await place.ready("pikatables", table);
    const mayLose = async () =>
      (await place.api.get<Budget>(place.path("policy/v1", "poddisruptionbudgets", "demo-nodes"))).spec.maxUnavailable;
    await expect.poll(mayLose).toBe(1);
    for (let i = 0; i < 3; i++) place.kubelet.hold(`demo-nodes-${i}`);
    await edit({ nodes: { config: { cacheBytes: "65Mi" } } });
    const isNew = (pod: Pod): boolean => JSON.stringify(pod.spec).includes('"65Mi"');
    await waitFor(async () => (await podsOf("node")).filter(isNew).length === 1, { timeoutMs: 30_000 });
    const stuck = await place.until("pikaclusters", "demo", { type: "Updating", status: "True" });
    // Losing a second node would make slots unavailable, so the PodDisruptionBudget must forbid all evictions for now.
    await waitFor(async () => (await mayLose()) === 0, { timeoutMs: 30_000, what: "a budget of none" });
    expect(conditionOf(stuck, "Ready")?.status).toBe("False");
    // Once the operator has switched the StatefulSet from OnDelete back to RollingUpdate, a recreated pod keeps the old revision.
    await expect.poll(async () => (await replicas("demo-nodes")).spec.updateStrategy.type).toBe("RollingUpdate");
    await place.api.delete(place.path("v1", "pods", "demo-nodes-0"));
    await waitFor(async () => (await podsOf("node")).length === 3);
    expect((await podsOf("node")).filter(isNew).map(({ metadata }) => metadata.name)).toEqual(["demo-nodes-2"]);
    for (let i = 0; i < 3; i++) place.kubelet.release(`demo-nodes-${i}`);
    await edit({ nodes: { config: { cacheBytes: "66Mi" } } });
    await place.ready("pikaclusters", "demo");
    await waitFor(async () => (await mayLose()) === 1, { what: "a budget of one" });
    expect((await podsOf("node")).map((pod) => JSON.stringify(pod.spec).includes('"66Mi"'))).toEqual([
      true,
      true,
      true,
    ]);
  }, 300_000);

  test("an autoscaler can change the number of nodes", async () => {
    const path = place.path("pika.io/v1alpha1", "pikaclusters", "demo");
    await place.api.patch(`${path}/scale?fieldManager=autoscaler`, { spec: { replicas: 4 } });
    const grown = await place.ready("pikaclusters", "demo");
    expect(grown.status).toMatchObject({ nodes: { summary: "4/4" } });
    const { spec, status } = await place.api.get<Scale>(`${path}/scale`);
    expect([spec.replicas, status.replicas]).toEqual([4, 4]);
    const selector = `?labelSelector=${encodeURIComponent(status.selector)}`;
    const selected = await place.api.list<Pod>(`${place.path("v1", "pods")}${selector}`);
    expect(selected.map(({ metadata }) => metadata.name).toSorted()).toEqual(
      [0, 1, 2, 3].map((i) => `demo-nodes-${i}`),
    );
    // Applying a manifest without `replicas` must keep the count that the autoscaler set.
    const withoutReplicas = { nodes: { config: { idleSeconds: 60 } }, etcd: { managed: { storage: { size: "4Gi" } } } };
    const manifest = pikaCluster("demo", withoutReplicas);
    for (const fieldManager of ["gitops", "test-cluster"]) {
      await place.api.apply(path, manifest, fieldManager);
      const kept = await place.ready("pikaclusters", "demo");
      expect(kept.spec).toMatchObject({ nodes: { replicas: 4, config: { idleSeconds: 60 } } });
    }
  }, 300_000);

  test("the cluster returns to three nodes after its StatefulSet is scaled by hand, and after a suspension", async () => {
    await place.api.patch(place.path("apps/v1", "statefulsets", "demo-nodes"), { spec: { replicas: 1 } });
    await waitFor(async () => (await replicas("demo-nodes")).spec.replicas === 3);
    await place.ready("pikaclusters", "demo");
    await edit({ suspend: true });
    await place.until("pikaclusters", "demo", { type: "Ready", status: "True", reason: "Suspended" });
    expect(await place.list("v1", "pods")).toEqual([]);
    expect(await place.list("v1", "persistentvolumeclaims")).toHaveLength(6);
    await edit({ suspend: false });
    const resumed = await place.until("pikaclusters", "demo", { type: "Ready", status: "True", reason: "Ready" });
    expect(resumed.status).toMatchObject({ nodes: { summary: "3/3" } });
  }, 300_000);

  test("a recreated cluster keeps its volumes and its id with deletionPolicy Retain, and gets new ones with Delete", async () => {
    const claims = () => place.list<Claim>("v1", "persistentvolumeclaims");
    const uids = async () => (await claims()).map(({ metadata }) => metadata.uid).toSorted();
    const owners = async (): Promise<number[]> =>
      (await claims()).map(({ metadata }) => metadata.ownerReferences?.length ?? 0);
    const clusterIdAgain = async (): Promise<string | undefined> => {
      await untilGone();
      await place.apply(readSpreadQuickstart());
      return (await place.ready("pikaclusters", "demo")).status?.clusterID;
    };
    await place.ready("pikatables", "orders");
    const [{ status }, before] = [await place.custom("pikaclusters", "demo"), await uids()];
    await edit({ deletionPolicy: "Delete" });
    await waitFor(async () => (await owners()).every((count) => count === 1));
    await edit({ deletionPolicy: "Retain" });
    await waitFor(async () => (await owners()).every((count) => count === 0));
    await remove();
    await place.until("pikatables", "orders", { type: "Ready", status: "False", reason: "ClusterNotFound" });
    expect(await clusterIdAgain()).toBe(status?.clusterID);
    expect(before).toHaveLength(6);
    expect(await uids()).toEqual(before);
    await place.ready("pikatables", "orders");
    const config = await place.api.get<{ data: object }>(place.path("v1", "configmaps", "demo-manager"));
    expect(config.data).toEqual({ PIKA_CLUSTER_ID: status?.clusterID, PIKA_RAISE_HELD_LEVEL: "true" });
    await edit({ deletionPolicy: "Delete" });
    await waitFor(async () => (await owners()).every((count) => count === 1));
    await remove();
    await waitFor(async () => (await claims()).length === 0, { timeoutMs: 45_000, what: "the volumes to go" });
    expect(await clusterIdAgain()).not.toBe(status?.clusterID);
    expect((await uids()).filter((uid) => before.includes(uid))).toEqual([]);
  }, 300_000);

  test("a recreated cluster adopts its retained volumes only if it has the original number of etcd members", async () => {
    const { status } = await place.custom("pikaclusters", "demo");
    // PVCs stay Pending in this test, and the operator would replace one that never had a volume. Give this PVC a volume name.
    await place.api.patch(place.path("v1", "persistentvolumeclaims", "data-demo-etcd-0"), {
      spec: { volumeName: "kept" },
    });
    await remove();
    await untilGone();
    const spec = { nodes: { replicas: 3 }, etcd: { managed: { replicas: 1 } } };
    await place.apply([{ apiVersion: "pika.io/v1alpha1", kind: "PikaCluster", metadata: { name: "demo" }, spec }]);
    const wanted = { type: "Ready", status: "Unknown", reason: "AdoptionMismatch" };
    const refused = await place.until("pikaclusters", "demo", wanted);
    expect(conditionOf(refused, "Ready")?.message).toContain("belongs to an etcd of 3 members");
    expect(await place.list("apps/v1", "statefulsets")).toEqual([]);
    await remove();
    await place.apply(readSpreadQuickstart());
    expect((await place.ready("pikaclusters", "demo")).status?.clusterID).toBe(status?.clusterID);
  }, 300_000);

  test("a foreign object with the name of a child object is left alone and reported", async () => {
    const path = place.path("v1", "services");
    const spec = { ports: [{ port: 1 }], selector: { a: "b" } };
    await place.api.post(path, { apiVersion: "v1", kind: "Service", metadata: { name: "other" }, spec });
    await place.apply([pikaCluster("other", { nodes: { replicas: 1 } })]);
    const conflict = await place.until("pikaclusters", "other", {
      type: "Reconciling",
      status: "True",
      reason: "FieldConflict",
    });
    expect(conditionOf(conflict, "Reconciling")?.message).toContain("Service");
    await place.api.delete(`${path}/other`);
    await place.ready("pikaclusters", "other");
  }, 300_000);
});
