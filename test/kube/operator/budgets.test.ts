/**
 * Tests the nodes' PodDisruptionBudget on a real API server, when a rolling update meets a replacement of volumes.
 * The replacement needs `minAvailable` in place of `maxUnavailable`, and Kubernetes refuses a budget that has both.
 */

import { beforeEach, describe, expect, test } from "vitest";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { GROWING_CLASS } from "../ground/fake-volumes.ts";
import { useGround } from "../ground/ground-hooks.ts";
import type { OperatorPlace } from "../ground/operator-ground.ts";

const apiVersion = "pika.io/v1alpha1";
const POLLING = { timeout: 30_000, interval: 200 };
const FAST = { storageClassName: `${GROWING_CLASS}-fast`, size: "10Gi" };
const REPLACING = { storage: { ...FAST, replaceWith: FAST } };
const RESTARTING = { config: { cacheBytes: "65Mi" } };

describe.runIf(hasControlPlane())("the nodes' disruption budget", { timeout: 200_000 }, () => {
  const ground = useGround();
  let place: OperatorPlace;
  beforeEach(async () => {
    place = await ground.place({ hasVolumes: true, isPatient: true });
    place.kubelet.awaitsVolumes = true;
    await place.operator();
  });

  const edit = (spec: object) => place.edit("pikaclusters", "shop", { spec });
  const budgetPath = () => place.path("policy/v1", "poddisruptionbudgets", "shop-nodes");

  async function start(nodes: object, update: object): Promise<void> {
    const spec = {
      nodes: { ...nodes, storage: { storageClassName: GROWING_CLASS } },
      manager: { replicas: 1 },
      etcd: { managed: { replicas: 1, storage: { storageClassName: GROWING_CLASS } } },
      update,
    };
    const table = { clusterRef: { name: "shop" }, slots: 4, replicas: 2, leaders: "Spread" };
    await place.apply([
      { apiVersion, kind: "PikaCluster", metadata: { name: "shop" }, spec },
      { apiVersion, kind: "PikaTable", metadata: { name: "orders" }, spec: table },
    ]);
    await place.ready("pikatables", "orders");
    await place.ready("pikaclusters", "shop");
  }

  async function readLimit(): Promise<object> {
    const { spec } = await place.api.get<{ readonly spec: Record<string, unknown> }>(budgetPath());
    return { maxUnavailable: spec.maxUnavailable, minAvailable: spec.minAvailable };
  }

  async function listNodePods(): Promise<KubeObject["metadata"][]> {
    const pods = await place.list("v1", "pods");
    return pods.map(({ metadata }) => metadata).filter(({ name }) => name.startsWith("shop-nodes-"));
  }

  /** Starts six nodes in three zones, and edits them. Returns while the first batch, a whole zone, is down. */
  async function startBatch(nodes: object): Promise<void> {
    await start({ replicas: 6, zones: [{ name: "a" }, { name: "b" }, { name: "c" }] }, { maxUnavailable: 5 });
    const before = await listNodePods();
    const names = before.map(({ name }) => name).toSorted();
    const listRestarted = async () =>
      (await listNodePods()).filter(({ uid }) => !before.some((old) => old.uid === uid)).map(({ name }) => name);
    for (const name of names) place.kubelet.hold(name);
    await edit({ nodes });
    const [bystander, , b0, b1, , first = ""] = names;
    await expect.poll(listRestarted, POLLING).toEqual([first]);
    place.kubelet.release(first);
    await expect.poll(listRestarted, POLLING).toEqual([b0, b1, first]);
    const eviction = { apiVersion: "policy/v1", kind: "Eviction", metadata: { name: bystander } };
    await expect(place.api.post(place.path("v1", "pods", `${bystander}/eviction`), eviction)).rejects.toThrow(/budget/);
  }

  test("lets nodes restart in a batch if the same edit replaces their volumes", async () => {
    await startBatch({ ...RESTARTING, ...REPLACING });
    expect(await readLimit()).toEqual({ minAvailable: 6 });
  });

  test("changes its form and opens again if a replacement is requested while a batch is down", async () => {
    await startBatch(RESTARTING);
    expect(await readLimit()).toEqual({ maxUnavailable: 0 });
    await edit({ nodes: REPLACING, update: { paused: true } });
    await expect.poll(readLimit, POLLING).toEqual({ minAvailable: 6 });
    for (const { name } of await listNodePods()) place.kubelet.release(name);
    await expect.poll(readLimit, POLLING).toEqual({ minAvailable: 5 });
  });

  test("changes its form although another field manager owns the old field, as after a manual edit", async () => {
    const share = (spec: object) =>
      place.api.apply(budgetPath(), { apiVersion: "policy/v1", kind: "PodDisruptionBudget", spec });
    await start({ replicas: 2 }, { paused: true });
    await expect.poll(readLimit, POLLING).toEqual({ maxUnavailable: 1 });
    await share({ maxUnavailable: 1 });
    await edit({ nodes: { ...RESTARTING, ...REPLACING } });
    await expect.poll(readLimit, POLLING).toEqual({ minAvailable: 1 });
    await share({ minAvailable: 1 });
    await edit({ nodes: { storage: { storageClassName: GROWING_CLASS, replaceWith: null } } });
    await expect.poll(readLimit, POLLING).toEqual({ maxUnavailable: 1 });
  });
});
