/** Tests on a real API server that the operator adds and removes nodes, and keeps or deletes their volumes. */

import { describe, expect, test } from "vitest";
import type { NodeReply } from "../../../node/meta/api/manager-api.ts";
import type { ManagerClient } from "../../../operator/manager/api/client.ts";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { hasControlPlane } from "../control-plane/shared-control-plane.ts";
import { useGround } from "../ground/ground-hooks.ts";
import { pikaCluster, pikaTable } from "../ground/manifests.ts";
import { conditionOf, type Manifest, type OperatorPlace } from "../ground/operator-ground.ts";
import { ShortLife } from "../ground/short-life.ts";

interface StatefulSet extends KubeObject {
  readonly spec: { readonly replicas: number };
}

const REST_MS = 120_000;

function cluster(
  replicas: number,
  over: { readonly onScaleIn?: string; readonly zones?: readonly string[] } = {},
): Manifest {
  const { onScaleIn = "Retain", zones = [] } = over;
  return pikaCluster("demo", {
    nodes: { replicas, storage: { onScaleIn }, zones: zones.map((name) => ({ name })) },
    manager: { replicas: 1 },
    etcd: { managed: { replicas: 1 } },
  });
}

function table(name: string, over: object = {}): Manifest {
  return pikaTable(name, { slots: 8, ...over });
}

describe.runIf(hasControlPlane())("adding and removing nodes", () => {
  const ground = useGround();
  let place: OperatorPlace;

  const open = async (...manifests: readonly Manifest[]): Promise<void> => {
    place = await ground.place();
    await place.operator();
    await place.apply(manifests);
    await place.ready("pikaclusters", "demo");
  };
  const scale = (replicas: number): Promise<void> =>
    place.edit("pikaclusters", "demo", { spec: { nodes: { replicas } } });
  const client = async (): Promise<ManagerClient> => {
    const { data } = await place.api.get<KubeObject & { data: { secret: string } }>(
      place.path("v1", "secrets", "demo-secret"),
    );
    return place.kubelet.connect("demo", Buffer.from(data.secret, "base64").toString());
  };
  const nodes = async (): Promise<readonly NodeReply[]> => {
    const asked = await client();
    return await asked.nodes().finally(() => asked.close());
  };
  const members = async (): Promise<Record<string, string>> =>
    Object.fromEntries((await nodes()).filter(({ state }) => state !== "retired").map(({ name, id }) => [name, id]));
  const statesOf = async (name: string) =>
    (await nodes())
      .filter((node) => node.name === name)
      .map(({ state }) => state)
      .sort();
  /** Returns the UID of each node's PVC, by PVC name. */
  const volumes = async (): Promise<Record<string, string>> => {
    const claims = await place.list<KubeObject>("v1", "persistentvolumeclaims");
    const ours = claims.filter(({ metadata }) => metadata.name.includes("-nodes"));
    return Object.fromEntries(ours.map(({ metadata }) => [metadata.name, metadata.uid]));
  };
  const sizeOf = async () =>
    (await place.api.get<StatefulSet>(place.path("apps/v1", "statefulsets", "demo-nodes"))).spec.replicas;
  const podNames = async () => {
    const pods = await place.list<KubeObject>("v1", "pods");
    return pods
      .map(({ metadata }) => metadata.name)
      .filter((name) => name.includes("-nodes"))
      .sort();
  };
  const scaled = async (count: number) => {
    await place.ready("pikaclusters", "demo");
    await waitFor(async () => (await podNames()).length === count, { timeoutMs: REST_MS, what: `${count} pods` });
  };
  /** Waits until the replica counts of the nodes that are not retired equal `counts`, which must be sorted. */
  const holding = (...counts: readonly number[]) => {
    const held = async () => (await nodes()).filter(({ state }) => state !== "retired").map(({ replicas }) => replicas);
    return waitFor(async () => (await held()).sort().join() === counts.join(), {
      timeoutMs: REST_MS,
      what: `${counts}`,
    });
  };

  test("scaling 3 → 5 → 3 → 5 with retained volumes moves the data, and returning pods join as new nodes", async () => {
    await open(cluster(3), table("first"));
    await place.ready("pikatables", "first");
    await scale(5);
    await scaled(5);
    await holding(3, 3, 3, 3, 4);
    const before = await members();
    const kept = await volumes();
    await scale(3);
    await scaled(3);
    await holding(5, 5, 6);
    expect(Object.keys(await members())).toHaveLength(3);
    expect(await statesOf("demo-nodes-4")).toEqual(["retired"]);
    expect(await volumes()).toEqual(kept);
    await scale(5);
    await scaled(5);
    const after = await members();
    for (const name of ["demo-nodes-0", "demo-nodes-1", "demo-nodes-2"]) expect(after[name]).toBe(before[name]);
    for (const name of ["demo-nodes-3", "demo-nodes-4"]) expect(after[name]).not.toBe(before[name]);
    expect(await volumes()).toEqual(kept);
    await holding(3, 3, 3, 3, 4);
  }, 600_000);

  test("the cluster and the table report running moves in their conditions, and an event marks the end of the moves", async () => {
    await open(cluster(3), table("orders"));
    await place.ready("pikatables", "orders");
    const before = await members();
    place.kubelet.holdsCopies = true;
    await scale(2);
    const moving = await place.until("pikaclusters", "demo", { type: "Balanced", status: "False", reason: "Moving" });
    expect(moving.status).toMatchObject({ move: { percent: expect.any(Number) } });
    expect(conditionOf(moving, "ScalingIn")?.reason).toBe("Draining");
    await scale(3);
    await place.ready("pikaclusters", "demo");
    await holding(5, 5, 6);
    const placement = { nodes: ["demo-nodes-1", "demo-nodes-2"] };
    await place.edit("pikatables", "orders", { spec: { leaders: "Together", placement } });
    await place.until("pikatables", "orders", { type: "Placed", status: "False", reason: "Moving" });
    place.kubelet.holdsCopies = false;
    expect(conditionOf(await place.ready("pikatables", "orders"), "Placed")?.status).toBe("True");
    const held = (await nodes()).map(({ replicas, leads }) => `${leads} of ${replicas}`);
    expect(held.sort()).toEqual(["0 of 0", "0 of 8", "8 of 8"]);
    const isReported = async () =>
      (await place.list<KubeObject & { reason: string }>("v1", "events")).some(({ reason }) => reason === "MovesEnded");
    await waitFor(isReported, { timeoutMs: REST_MS, what: "the end to be reported" });
    expect(await members()).toEqual(before);
  }, 600_000);

  test("a table with more replicas than the remaining nodes blocks the drain until its replicas are lowered", async () => {
    await open(cluster(2), table("wide", { replicas: 2 }));
    await place.ready("pikatables", "wide");
    await scale(1);
    const blocked = await place.until("pikaclusters", "demo", {
      type: "Balanced",
      status: "False",
      reason: "InsufficientCapacity",
    });
    expect(conditionOf(blocked, "ScalingIn")?.message).toMatch(
      /^demo-nodes-1 cannot go: table wide: .*lower its replicas/,
    );
    expect(conditionOf(blocked, "ScalingIn")?.reason).toBe("DrainBlocked");
    await place.edit("pikatables", "wide", { spec: { replicas: 1 } });
    await scaled(1);
    await waitFor(async () => (await statesOf("demo-nodes-1"))[0] === "retired");
  }, 600_000);

  test("manual StatefulSet changes and a suspension retire no node and delete no volume, even with onScaleIn Delete", async () => {
    await open(cluster(3, { onScaleIn: "Delete" }), table("orders"));
    await place.ready("pikatables", "orders");
    const [before, kept] = [await members(), await volumes()];
    await place.api.patch(place.path("apps/v1", "statefulsets", "demo-nodes"), { spec: { replicas: 1 } });
    await waitFor(async () => (await sizeOf()) === 3);
    await scaled(3);
    const podIds = async () => (await place.list("v1", "pods")).map(({ metadata }) => metadata.uid);
    const old = await podIds();
    await place.api.delete(place.path("apps/v1", "statefulsets", "demo-nodes"));
    const isAnyGone = async () => {
      const now = await podIds();
      return old.some((uid) => !now.includes(uid));
    };
    await waitFor(isAnyGone, { timeoutMs: REST_MS, what: "a pod of the deleted StatefulSet to go" });
    await scaled(3);
    await place.edit("pikaclusters", "demo", { spec: { suspend: true } });
    await place.until("pikaclusters", "demo", { type: "Ready", status: "True", reason: "Suspended" });
    expect(await volumes()).toEqual(kept);
    await place.edit("pikaclusters", "demo", { spec: { suspend: false } });
    await place.until("pikaclusters", "demo", { type: "Ready", status: "True", reason: "Ready" });
    expect(await members()).toEqual(before);
    expect(await volumes()).toEqual(kept);
  }, 600_000);

  test("onScaleIn Delete deletes only the volume of the removed node", async () => {
    await open(cluster(2), table("orders", { replicas: 2 }));
    await place.ready("pikatables", "orders");
    await scale(4);
    await scaled(4);
    // Remove one node under onScaleIn Retain first. A later switch to Delete must not delete that node's volume.
    await scale(3);
    await scaled(3);
    await waitFor(async () => (await statesOf("demo-nodes-3"))[0] === "retired");
    const all = await volumes();
    await place.edit("pikaclusters", "demo", { spec: { nodes: { replicas: 2, storage: { onScaleIn: "Delete" } } } });
    await scaled(2);
    const { "data-demo-nodes-2": _, ...rest } = all;
    await waitFor(async () => Object.keys(await volumes()).length === 3, {
      timeoutMs: REST_MS,
      what: "one volume to go",
    });
    expect(await volumes()).toEqual(rest);
    await scale(3);
    await scaled(3);
    const again = await volumes();
    expect(again["data-demo-nodes-2"]).not.toBe(all["data-demo-nodes-2"]);
  }, 600_000);

  test("a node that loses its volume rejoins with a new id, and slots without another replica are reported as SlotsLost", async () => {
    await open(cluster(3), table("two", { replicas: 2 }));
    await place.ready("pikatables", "two");
    place.kubelet.handsOver = false;
    const before = await members();
    place.kubelet.loseVolume("demo-nodes-1");
    await place.api.delete(place.path("v1", "pods", "demo-nodes-1"));
    await waitFor(async () => (await members())["demo-nodes-1"] !== before["demo-nodes-1"], { timeoutMs: REST_MS });
    await place.ready("pikaclusters", "demo");
    const [renewed] = (await nodes()).filter(
      ({ id, state }) => state === "active" && !Object.values(before).includes(id),
    );
    expect(renewed).toMatchObject({ name: "demo-nodes-1", leads: 0 });
    expect(renewed?.replicas).toBeGreaterThan(0);
    await place.apply([table("one", { replicas: 1 })]);
    await place.ready("pikatables", "one");
    place.kubelet.loseVolume("demo-nodes-1");
    await place.api.delete(place.path("v1", "pods", "demo-nodes-1"));
    const lost = await place.until("pikaclusters", "demo", { type: "DataAtRisk", status: "True", reason: "SlotsLost" });
    expect(conditionOf(lost, "DataAtRisk")?.message).toMatch(/^table \S+: [1-8] of \d+ slots/);
  }, 600_000);

  test("a scale-in removes the last pod of the largest zone, and replacing a zone moves its replicas to the new zone", async () => {
    await open(cluster(2, { zones: ["a", "b"] }), table("orders", { replicas: 2 }));
    await place.ready("pikatables", "orders");
    await scale(3);
    await scaled(3);
    const grown = await podNames();
    await scale(2);
    await scaled(2);
    const left = await podNames();
    expect(left.every((name) => name.endsWith("-0"))).toBe(true);
    expect(grown).toEqual(expect.arrayContaining(left));
    await place.edit("pikaclusters", "demo", { spec: { nodes: { zones: [{ name: "a" }, { name: "c" }] } } });
    await scaled(2);
    const held = (await nodes())
      .filter(({ state }) => state !== "retired")
      .map(({ zone, replicas }) => [zone, replicas]);
    expect(Object.fromEntries(held)).toEqual({ a: 8, c: 8 });
  }, 600_000);

  test("adding a zone without adding nodes moves one node and its data into that zone", async () => {
    await open(cluster(2, { zones: ["a"] }), table("orders", { replicas: 2 }));
    await place.ready("pikatables", "orders");
    await place.edit("pikaclusters", "demo", { spec: { nodes: { zones: [{ name: "a" }, { name: "b" }] } } });
    await scaled(2);
    const held = (await nodes()).filter(({ state }) => state !== "retired");
    expect(held.map(({ zone, replicas }) => `${zone}: ${replicas}`).sort()).toEqual(["a: 8", "b: 8"]);
  }, 600_000);

  test("a scale-in reaches the same result if the operator crashes at every write", async () => {
    place = await ground.place();
    const first = await place.operator();
    await place.apply([cluster(1, { onScaleIn: "Delete" }), table("orders", { replicas: 1 })]);
    await place.ready("pikaclusters", "demo");
    await place.ready("pikatables", "orders");
    await scale(2);
    await scaled(2);
    await holding(4, 4);
    const kept = await volumes();
    await first.stop();
    await scale(1);
    const isDone = async () => {
      const live = await place.custom("pikaclusters", "demo");
      const isPresent = live.status?.observedGeneration === live.metadata.generation;
      const isReady = isPresent && conditionOf(live, "Ready")?.status === "True";
      return isReady && (await podNames()).length === 1 && Object.keys(await volumes()).length === 1;
    };
    let lives = 0;
    for (; lives < 60 && !(await isDone()); lives++) {
      const life = new ShortLife(lives % 3 === 2);
      const running = await place.operator(life);
      await waitFor(async () => life.isOver || (await isDone()), { timeoutMs: 60_000, what: "a write" });
      await running.stop();
    }
    expect(await isDone()).toBe(true);
    expect(lives).toBeGreaterThan(5);
    expect(await statesOf("demo-nodes-1")).toEqual(["retired"]);
    const { "data-demo-nodes-0": first0 } = kept;
    expect(await volumes()).toEqual({ "data-demo-nodes-0": first0 });
  }, 600_000);
});
