/**
 * Tests on a real API server which changes restart the pods of a running cluster, and in which order.
 * These tests use small clusters, and change.test.ts has the larger ones.
 */

import { beforeEach, describe, expect, test } from "vitest";
import { THIS_RELEASE } from "../../../node/base/transitions.ts";
import type { PrepareRestartReply } from "../../../node/meta/api/restarts-api.ts";
import type { ManagerPort } from "../../../operator/controllers/manager-port.ts";
import { ApiError } from "../../../operator/kube/api-error.ts";
import type { Transport } from "../../../operator/kube/transport.ts";
import { waitFor } from "../../support/wait-for.ts";
import { isDryRun } from "../control-plane/dry-run.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useGround } from "../ground/ground-hooks.ts";
import { pikaCluster, pikaTable } from "../ground/manifests.ts";
import { conditionOf, type Manifest, type OperatorPlace, type RunningOperator } from "../ground/operator-ground.ts";
import { untilRolledOut } from "../ground/revisions.ts";

const VERSION = "99.0.0";
const NEXT = { programVersion: VERSION, image: "mirror/pika@sha256:22", etcdImage: "mirror/etcd:next" };

interface Pod extends KubeObject {
  readonly spec: { readonly containers: readonly { readonly image: string }[] };
}

/** Returns the manifests of a cluster with one manager and one etcd member, and of one table. */
function shop(nodes: object, table: object): Manifest[] {
  const spec = { nodes, manager: { replicas: 1 }, etcd: { managed: { replicas: 1 } } };
  return [pikaCluster("shop", spec), pikaTable("orders", { clusterRef: { name: "shop" }, slots: 4, ...table })];
}

describe.runIf(hasControlPlane())("rolling restarts", () => {
  const ground = useGround();
  let place: OperatorPlace;
  let operator: RunningOperator;
  let editCount = 0;
  beforeEach(async () => {
    place = await ground.place();
    operator = await place.operator();
  });

  const begin = async (nodes: object, table: object): Promise<void> => {
    await place.apply(shop(nodes, table));
    await place.ready("pikaclusters", "shop");
    await place.ready("pikatables", "orders");
  };
  const edit = (spec: object): Promise<void> => place.edit("pikaclusters", "shop", { spec });
  const podsOf = async (role: string): Promise<readonly Pod[]> => {
    const pods = await place.list<Pod>("v1", "pods");
    return pods.filter(({ metadata }) => metadata.labels?.["app.kubernetes.io/component"] === role);
  };
  const uidsOf = async (): Promise<Readonly<Record<string, string>>> =>
    Object.fromEntries((await place.list<Pod>("v1", "pods")).map(({ metadata: { name, uid } }) => [name, uid]));
  const imagesOf = async (role: string): Promise<string[]> => [
    ...new Set((await podsOf(role)).map(({ spec }) => spec.containers[0]?.image ?? "")),
  ];
  /**
   * Deletes a pod and returns its replacement's metadata.
   * Uses a watch, because polling could miss a replacement that is soon replaced too.
   */
  const recreate = async (name: string): Promise<KubeObject["metadata"]> => {
    const pods = place.path("v1", "pods");
    const { metadata } = await place.api.get<{ metadata: { resourceVersion: string } }>(pods);
    await place.api.delete(place.path("v1", "pods", name));
    const watch = `${pods}?watch=true&resourceVersion=${metadata.resourceVersion}`;
    for await (const line of place.api.lines(watch, AbortSignal.timeout(60_000))) {
      const { type, object } = JSON.parse(line) as { type: string; object: Pod };
      if (type === "ADDED" && object.metadata.name === name) return object.metadata;
    }
    throw new Error(`the watch ended before ${name} was made again`);
  };
  /** Triggers two reconciles. A restart needs two: one switches the StatefulSet to OnDelete, and the next one evicts a pod. */
  const reconcileTwice = async (): Promise<void> => {
    for (let i = 0; i < 2; i++) {
      await edit({ progressDeadlineSeconds: 1000 + ++editCount });
      const isSeen = async () => {
        const { metadata, status } = await place.custom("pikaclusters", "shop");
        return status?.observedGeneration === metadata.generation;
      };
      await waitFor(isSeen, { timeoutMs: 30_000, what: "the edit to be seen" });
    }
  };

  test("upgrading the operator restarts no pod until spec.version is set to the new version", async () => {
    await begin({ replicas: 2 }, {});
    const before = await uidsOf();
    const { status } = await place.custom("pikaclusters", "shop");
    const images = { pika: "localhost/pika:test", etcd: "localhost/etcd:test" };
    expect(status).toMatchObject({ version: THIS_RELEASE.version, images });
    await edit({ version: VERSION });
    const tooNew = { type: "Stalled", status: "True", reason: "UnsupportedVersion" };
    const refused = await place.until("pikaclusters", "shop", tooNew);
    expect(conditionOf(refused, "Stalled")?.message).toContain(`spec.version: ${VERSION} is newer than this operator`);
    expect(refused.status).toMatchObject({ version: THIS_RELEASE.version, images });
    await edit({ version: "" });
    await place.ready("pikaclusters", "shop");

    await operator.stop();
    operator = await place.operator({ release: NEXT });
    await reconcileTwice();
    const kept = await place.ready("pikaclusters", "shop");
    expect(kept.status).toMatchObject({ version: THIS_RELEASE.version, images });
    // An upgrade in a spec that is refused for another field must not start. Reverting that spec must restart no pod either.
    await edit({ version: VERSION, featureLevel: "99" });
    await place.until("pikaclusters", "shop", { type: "Stalled", status: "True", reason: "NotSupported" });
    await edit({ version: "", featureLevel: "" });
    await place.ready("pikaclusters", "shop");
    expect(await uidsOf()).toEqual(before);

    await edit({ version: VERSION });
    const renewed = await place.ready("pikaclusters", "shop");
    expect(renewed.status).toMatchObject({
      version: VERSION,
      images: { pika: NEXT.image, etcd: NEXT.etcdImage },
      nodes: { updated: 2 },
    });
    expect([await imagesOf("node"), await imagesOf("manager")]).toEqual([[NEXT.image], [NEXT.image]]);
    expect(await imagesOf("etcd")).toEqual([NEXT.etcdImage]);
    const after = await uidsOf();
    expect(Object.keys(after)).toEqual(Object.keys(before));
    for (const [name, uid] of Object.entries(after)) expect(uid, name).not.toBe(before[name]);
  }, 200_000);

  test("an upgrade that keeps etcd's image relabels etcd's pod with the new revision instead of restarting it", async () => {
    await begin({ replicas: 1 }, { replicas: 1 });
    const before = await uidsOf();
    await operator.stop();
    const refuseEtcdPods = (transport: Transport): Transport => ({
      send: async (request) => {
        if (isDryRun(request) && request.body?.includes('"name":"shop-etcd-0"'))
          throw new ApiError("the policy denied the pod", { status: 422, reason: "Invalid" });
        return transport.send(request);
      },
      open: (request) => transport.open(request),
      close: () => transport.close(),
    });
    const release = { ...NEXT, etcdImage: "localhost/etcd:test" };
    operator = await place.operator({ release, wrapTransport: refuseEtcdPods });
    await edit({ version: VERSION });
    await place.ready("pikaclusters", "shop");
    const events = () => place.list<KubeObject & { readonly reason: string }>("v1", "events");
    await waitFor(async () => (await events()).some(({ reason }) => reason === "RevisionNotUpdated"));
    const [etcd] = await podsOf("etcd");
    expect(etcd?.metadata.annotations?.["pika.io/created-revision"]).toBeUndefined();

    // etcd's pod now has an outdated revision label, as it would after an upgrade by an earlier operator version.
    const upgraded = await uidsOf();
    await operator.stop();
    operator = await place.operator({ release });
    await untilRolledOut(place);
    await reconcileTwice();
    expect(await uidsOf()).toEqual({ ...upgraded, "shop-etcd-0": before["shop-etcd-0"] });
    const [relabelled] = await podsOf("etcd");
    expect(relabelled?.metadata.annotations).toMatchObject({
      "pika.io/created-revision": etcd?.metadata.labels?.["controller-revision-hash"],
    });
  }, 200_000);

  test("wait while `update.paused` is set, and do not interrupt writes if `allowInterruption` is false", async () => {
    await begin({ replicas: 1 }, { replicas: 1 });
    const before = await uidsOf();
    await edit({ update: { paused: true, allowInterruption: false }, nodes: { config: { cacheBytes: "65Mi" } } });
    const paused = await place.until("pikaclusters", "shop", { type: "Updating", status: "True", reason: "Paused" });
    expect(conditionOf(paused, "Updating")?.message).toContain("spec.update.paused is true");
    await reconcileTwice();
    expect(await uidsOf()).toEqual(before);

    await edit({ update: { paused: false } });
    const unsafe = await place.until("pikaclusters", "shop", {
      type: "Reconciling",
      status: "True",
      reason: "RestartUnsafe",
    });
    expect(conditionOf(unsafe, "Reconciling")?.message).toMatch(/^shop-nodes-0: 4 slots would refuse writes \(orders /);
    await reconcileTwice();
    expect(await uidsOf()).toEqual(before);
    // A pod that something else recreates in the meantime, such as a drain of its Kubernetes node, must keep the old revision.
    const node = async () => (await podsOf("node"))[0]?.metadata;
    const hashOf = (pod: KubeObject["metadata"] | undefined) => pod?.annotations?.["pika.io/input-hash"];
    const old = await node();
    const again = await recreate("shop-nodes-0");
    // The operator may restart the new pod at any time now.
    // It is unschedulable without Kubernetes nodes, so it counts as not running.
    expect(hashOf(again)).toBe(hashOf(old));

    await edit({ update: { allowInterruption: true } });
    await place.ready("pikaclusters", "shop");
    const after = await uidsOf();
    expect(after).toEqual({ ...before, "shop-nodes-0": after["shop-nodes-0"] });
    expect([before["shop-nodes-0"], again.uid]).not.toContain(after["shop-nodes-0"]);
    expect(hashOf(await node())).not.toBe(hashOf(old));
  }, 200_000);

  test("kubectl rollout restart restarts each pod of the StatefulSet once", async () => {
    await begin({ replicas: 2 }, {});
    const before = await uidsOf();
    // `kubectl rollout restart` sets this annotation on the pod template.
    const annotations = { "kubectl.kubernetes.io/restartedAt": new Date().toISOString() };
    const body = { spec: { template: { metadata: { annotations } } } };
    await place.api.patch(place.path("apps/v1", "statefulsets", "shop-nodes"), body);
    const isRenewed = async () => {
      const now = await uidsOf();
      const { status } = await place.custom("pikaclusters", "shop");
      const nodes = ["shop-nodes-0", "shop-nodes-1"];
      return nodes.every((name) => now[name] !== undefined && now[name] !== before[name]) && status?.nodes;
    };
    await waitFor(isRenewed, { timeoutMs: 60_000, what: "both nodes to be renewed" });
    await place.until("pikaclusters", "shop", { type: "Ready", status: "True" });
    const after = await uidsOf();
    await reconcileTwice();
    expect(await uidsOf()).toEqual(after);
    expect(after).toMatchObject({ "shop-etcd-0": before["shop-etcd-0"], "shop-manager-0": before["shop-manager-0"] });
  }, 200_000);

  test("a node's pod is evicted only after the node has handed over its slots, even if the operator restarts meanwhile", async () => {
    await begin({ replicas: 2 }, { replicas: 2 });
    const before = await uidsOf();
    place.kubelet.handsOver = false;
    await edit({ nodes: { config: { cacheBytes: "65Mi" } } });
    const handingOver = { type: "Reconciling", status: "True", reason: "HandingOver" };
    const waiting = await place.until("pikaclusters", "shop", handingOver);
    expect(conditionOf(waiting, "Reconciling")?.message).toBe("shop-nodes-1 hands over its slots before it restarts");
    await operator.stop();
    const replies: PrepareRestartReply[] = [];
    const wrapManager = (port: ManagerPort): ManagerPort => {
      const prepare = port.prepareRestart;
      port.prepareRestart = async (...call) => {
        const reply = await prepare(...call);
        replies.push(reply);
        return reply;
      };
      return port;
    };
    operator = await place.operator({ wrapManager });
    await reconcileTwice();
    expect(await uidsOf()).toEqual(before);
    expect(replies[0]).toMatchObject({ isPrepared: false, wait: { evicted: ["shop-nodes-1"] } });
    expect(replies[0]?.wait.waitedMs).toBeGreaterThan(0);

    place.kubelet.handsOver = true;
    expect((await place.ready("pikaclusters", "shop")).status).toMatchObject({ nodes: { updated: 2 } });
    const handedOver = replies.filter(({ isPrepared, kept }) => isPrepared && kept === 0);
    expect(new Set(handedOver.flatMap(({ wait }) => wait.evicted))).toEqual(new Set(["shop-nodes-0", "shop-nodes-1"]));
    replies.length = 0;
    await reconcileTwice();
    expect(replies).toEqual([]);
  }, 200_000);

  test("with update.maxUnavailable, one node pod restarts alone first, and the others then restart one zone at a time", async () => {
    place.kubelet.isPatient = true;
    await begin({ replicas: 6, zones: [{ name: "a" }, { name: "b" }, { name: "c" }] }, { slots: 16, replicas: 3 });
    const names = (await podsOf("node")).map(({ metadata }) => metadata.name).toSorted();
    const [a0 = "", a1 = "", b0 = "", b1 = "", c0 = "", c1 = ""] = names;
    const before = await uidsOf();
    // Simulate the label that an operator leaves if it dies in the middle of a batch.
    // The PodDisruptionBudget counts this pod as down.
    const labels = { "pika.io/restarting": "true" };
    await place.api.patch(place.path("v1", "pods", a0), { metadata: { labels } });
    for (const name of names) place.kubelet.hold(name);
    await edit({ update: { maxUnavailable: 5 }, nodes: { config: { cacheBytes: "65Mi" } } });
    const done: string[] = [];
    const listDown = async (): Promise<string[]> => {
      const now = await uidsOf();
      return names.filter((name) => now[name] !== undefined && now[name] !== before[name] && !done.includes(name));
    };
    for (const wanted of [[c1], [b0, b1], [a0, a1], [c0]]) {
      await waitFor(async () => (await listDown()).length >= wanted.length, { timeoutMs: 30_000, what: `${wanted}` });
      await reconcileTwice();
      expect((await listDown()).toSorted()).toEqual(wanted);
      const name = names.find((one) => !wanted.includes(one));
      const eviction = { apiVersion: "policy/v1", kind: "Eviction", metadata: { name, namespace: place.namespace } };
      await expect(place.api.post(place.path("v1", "pods", `${name}/eviction`), eviction)).rejects.toThrow(/budget/);
      done.push(...wanted);
      for (const one of wanted) place.kubelet.release(one);
    }
    expect((await place.ready("pikaclusters", "shop")).status).toMatchObject({ nodes: { updated: 6 } });
    const budget = await place.api.get(place.path("policy/v1", "poddisruptionbudgets", "shop-nodes"));
    expect(budget).toMatchObject({ spec: { maxUnavailable: 1 } });
    const events = await place.list<KubeObject & { readonly message: string }>("v1", "events");
    expect(events.map(({ message }) => message)).toContain(
      `restarting ${b0} together with ${b1}: 2 of at most 5 nodes are down, and 4 of 6 stay`,
    );
  }, 200_000);

  test("pods restart one at a time across the StatefulSets of all zones", async () => {
    await begin({ replicas: 3, zones: [{ name: "a" }, { name: "b" }] }, { replicas: 2 });
    const names = (await podsOf("node")).map(({ metadata }) => metadata.name);
    const before = await uidsOf();
    for (const name of names) place.kubelet.hold(name);
    await edit({ nodes: { config: { cacheBytes: "65Mi" } } });
    const renewed = async (): Promise<string[]> => {
      const now = await uidsOf();
      return names.filter((name) => now[name] !== undefined && now[name] !== before[name]);
    };
    const order: string[] = [];
    while (order.length < names.length) {
      await waitFor(async () => (await renewed()).length > order.length, { timeoutMs: 30_000, what: "the next pod" });
      // While the restarted pod stays unready, no other pod in any zone may be restarted.
      await reconcileTwice();
      const now = await renewed();
      expect(now).toHaveLength(order.length + 1);
      const [name = ""] = now.filter((one) => !order.includes(one));
      order.push(name);
      place.kubelet.release(name);
    }
    await place.ready("pikaclusters", "shop");
    expect(order.toSorted()).toEqual(names.toSorted());
    expect(new Set(names.map((name) => name.replace(/-\d+$/, ""))).size).toBe(2);
  }, 200_000);
});
