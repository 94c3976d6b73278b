/**
 * Tests Kubernetes nodes that are drained, partitioned, or lost temporarily or permanently, while clients write.
 * The status must name the problem and the node, and the cluster must recover. Followers must serve every slot during the outage.
 * No acknowledged write may be lost.
 */

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { hasCluster } from "../kube/cluster/needs.ts";
import { Shop } from "../kube/stage/shop.ts";
import type { StagePod } from "../kube/stage/stage-namespace.ts";
import { waitFor } from "../support/wait-for.ts";

describe.runIf(hasCluster())("outages of a machine that runs a Pika node", () => {
  let shop: Shop;
  beforeAll(async () => {
    shop = await Shop.open();
  });
  afterAll(() => shop?.close());

  const healed = () => shop.namespace.ready("demo", ["default", "orders"]);
  const podsOn = async (node: string): Promise<StagePod[]> => {
    const all = await Promise.all(["node", "manager", "etcd"].map((role) => shop.namespace.pods(role)));
    return all.flat().filter(({ spec }) => spec.nodeName === node);
  };
  const claims = () => shop.namespace.claims();
  /** 1,000 keys are enough to reach every slot of the table. */
  const pairs = Array.from({ length: 1000 }, (_, i) => [`probe:${i}`, "1"]).flat();
  const allSlotsServe = () =>
    waitFor(async () => (await shop.namespace.redis("demo", "mset", ...pairs)) === "OK", {
      timeoutMs: 60_000,
      what: "every slot to take writes",
    });
  const isUnreachable = async (node: string): Promise<void> => {
    const { message } = await shop.namespace.until("demo", { status: "False", reason: "PodUnreachable" });
    expect(message).toContain(`the Kubernetes node ${node}`);
    await allSlotsServe();
  };

  test("the pods of a drained machine stay pending, and serve again once it is uncordoned", async () => {
    const node = await shop.victim();
    const report = await shop.underLoad("drained", async () => {
      await shop.stage.kubectl(["drain", node, "--ignore-daemonsets", "--delete-emptydir-data", "--timeout=100s"]);
      const { message } = await shop.namespace.until("demo", { status: "False", reason: "PodUnschedulable" });
      expect(message).toMatch(/demo-(etcd|manager|nodes)-\d: .*nodes are available/);
      await allSlotsServe();
      await shop.stage.kubectl(["uncordon", node]);
      await healed();
    });
    expect(report.errorReplies).toEqual({});
  }, 480_000);

  test("clients get no error reply when two machines are drained one right after the other", async () => {
    const machines = (await shop.namespace.pods("node")).map(({ spec }) => spec.nodeName ?? "");
    const others = new Set(machines.filter((name) => name !== shop.operator.spec.nodeName));
    expect(others.size).toBe(2);
    const report = await shop.underLoad("drained-in-a-row", async () => {
      for (const node of others) {
        await shop.stage.kubectl(["drain", node, "--ignore-daemonsets", "--delete-emptydir-data", "--timeout=200s"]);
        await shop.stage.kubectl(["uncordon", node]);
      }
      await healed();
    });
    expect(report.errorReplies).toEqual({});
  }, 600_000);

  test("the status reports a partitioned machine, and the cluster recovers when it reconnects", async () => {
    const node = await shop.victim();
    const pods = (await podsOn(node)).map(({ metadata }) => metadata.uid);
    const report = await shop.underLoad("cut-off", async () => {
      await shop.stage.cluster.cutOffNode(node);
      await isUnreachable(node);
      await shop.stage.cluster.cutOffNode(node, false);
      await healed();
    });
    expect(Object.keys(report.errors)).not.toEqual([]);
    expect((await podsOn(node)).map(({ metadata }) => metadata.uid)).toEqual(pods);
  }, 480_000);

  test("the pods of a crashed machine serve from the same volumes when it returns", async () => {
    const node = await shop.victim();
    const pods = (await podsOn(node)).map(({ metadata }) => metadata.name);
    const volumes = (await claims()).map(({ spec }) => spec.volumeName);
    const report = await shop.underLoad("lost", async () => {
      await shop.stage.cluster.loseNode(node);
      await isUnreachable(node);
      await shop.stage.cluster.reviveNode(node);
      await healed();
    });
    // A crashed node sends no reply, and the other nodes find out the outcome of the writes that they had forwarded to it.
    expect(Object.keys(report.errorReplies).filter((kind) => kind.includes("outcome unknown"))).toEqual([]);
    expect((await podsOn(node)).map(({ metadata }) => metadata.name)).toEqual(pods);
    expect((await claims()).map(({ spec }) => spec.volumeName)).toEqual(volumes);
  }, 480_000);

  test("once a dead machine's Node and volumes are deleted, its pods are rebuilt elsewhere from other replicas", async () => {
    const node = await shop.victim();
    const lost = (await podsOn(node)).map(({ metadata }) => metadata.name);
    const owned = (await claims())
      .map(({ metadata }) => metadata.name)
      .filter((name) => lost.some((pod) => name.endsWith(`-${pod}`)));
    expect(owned.length).toBeGreaterThan(0);
    const report = await shop.underLoad("before", healed);
    // Write to every slot of `orders` first.
    // An empty slot would get no new leader if the leading manager was on the lost machine too.
    const login = ["--user", "orders", "--pass", "quick-start-only"];
    const orders = Array.from({ length: 400 }, (_, i) => [`order:${i}`, "1"]).flat();
    expect(await shop.namespace.redis("demo", ...login, "mset", ...orders)).toContain("OK");
    await healed();
    await shop.stage.cluster.loseNode(node);
    await isUnreachable(node);
    await shop.stage.kubectl(["delete", "node", node]);
    const isGone = async (): Promise<boolean> => (await podsOn(node)).length === 0;
    await waitFor(isGone, { timeoutMs: 180_000, what: `Kubernetes to forget the pods of ${node}` });
    await shop.namespace.kubectl(["delete", "pvc", "--wait=false", ...owned]);
    await healed();
    expect(await shop.client.faults(report)).toEqual([]);
    await shop.underLoad("after", healed);
  }, 480_000);
});
