import { afterEach, describe, expect, test, vi } from "vitest";
import { SystemClock } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { REPLICA_COPYING, REPLICA_IN_SYNC, type ReplicaPosition } from "../../../node/meta/api/manager-api.ts";
import { replicaId } from "../../../node/meta/ids.ts";
import { ManagerClient } from "../../../operator/manager/api/client.ts";
import type { MetadataStore, MetadataWatchListener } from "../../../operator/manager/store/metadata-store.ts";
import type { StoreMembers } from "../../../operator/manager/store/store-members.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import {
  Playground,
  putClusterRequest,
  putTableRequest,
  SECRET,
  waitForLeader,
} from "../../support/managers/managers.ts";
import { notesOf } from "../../support/managers/notes.ts";
import { waitFor } from "../../support/wait-for.ts";

const play = new Playground();
afterEach(() => play.stop());

describe("one manager on the embedded store", () => {
  test("sends a node its machine's zone at registration, or later if the zone is not known yet", async () => {
    const { manager } = await play.manager(await play.embedded());
    await waitForLeader([manager]);
    const early = await play.node([manager.url], { machine: "m1" });
    await early.agent.admitted;
    expect(early.agent.machineZone).toBeUndefined();
    const { spec, ...request } = putClusterRequest(2);
    await play.client([manager]).putCluster({ ...request, spec: { ...spec, machineZones: { m1: "a", m2: "b" } } });
    const late = await play.node([manager.url], { machine: "m2" });
    await late.agent.admitted;
    expect([await waitFor(() => early.agent.machineZone), late.agent.machineZone]).toEqual(["a", "b"]);
  });

  test("makes a cluster: nodes register, a table is placed and everything becomes ready", async () => {
    const { manager } = await play.manager(await play.embedded());
    await waitForLeader([manager]);
    const client = play.client([manager]);
    await client.putCluster(putClusterRequest(3));
    await client.putTable("default", putTableRequest());
    expect(notesOf(await client.table("default"))).toEqual(["waits for nodes: none of 3 has registered"]);
    const nodes = [];
    for (let i = 0; i < 3; i++) nodes.push(await play.node([manager.url], { name: `demo-nodes-${i}` }));
    const status = await waitFor(async () => {
      const now = await client.status();
      return now.isReady ? now : undefined;
    });
    expect(status).toMatchObject({
      nodes: { desired: 3, registered: 3, alive: 3, ready: 3 },
      tables: { total: 1, ready: 1 },
      slots: { total: 64, withLeader: 64, underReplicated: 0, lost: 0 },
      findings: [],
    });
    const listed = await client.nodes();
    expect(listed.map(({ name, replicas }) => [name, replicas])).toHaveLength(3);
    expect(listed.reduce((sum, { leads }) => sum + leads, 0)).toBe(64);
    for (const { agent, nodeId, clusterId } of nodes) {
      const topology = agent.current();
      expect(topology?.clusterId).toBe(clusterId);
      expect([...(topology?.tables.values() ?? [])].find(({ name }) => name === "default")?.replicas).toBe(2);
      expect(topology?.nodes.get(nodeId)?.name).toMatch(/^demo-nodes-/);
      expect(agent.isConfirmed).toBe(true);
    }
    expect(await client.restartSafety("demo-nodes-0")).toMatchObject({ isSafe: true });
    const metrics = await (await fetch(`${manager.url}/metrics`)).text();
    expect(metrics).toContain("pika_manager_slots_led_count 64\n");
    expect(metrics).toContain("pika_manager_slots_without_leader_count 0\n");
    expect(metrics).toContain("pika_manager_nodes_alive_count 3\n");
    expect(metrics).toContain("pika_manager_nodes_desired_count 3\n");
  });

  test("keeps leading if the store is briefly unavailable after its election", async () => {
    const store = await play.embedded();
    const get = store.get.bind(store);
    let isDown = true;
    store.get = (key) => {
      if (!isDown || !key.endsWith("/cluster")) return get(key);
      isDown = false;
      return Promise.reject(new OperatingError("StoreUnavailable", "no answer"));
    };
    const changes: string[] = [];
    const leader = { prefix: "/pika/test/demo/leader", afterRevision: (await store.list("/")).revision };
    const onChanges: MetadataWatchListener["onChanges"] = (updates) => changes.push(...updates.map(({ kind }) => kind));
    store.watch(leader, { onChanges, onLost: () => undefined });
    const { manager } = await play.manager(store);
    await waitForLeader([manager]);
    expect([isDown, changes]).toEqual([false, ["put"]]);
  });

  test("gives a restarted node new terms for the slots that it leads, once per start", async () => {
    const { manager } = await play.manager(await play.embedded());
    const client = play.client([manager]);
    await waitForLeader([manager]);
    await client.putCluster(putClusterRequest(1));
    await client.putTable("default", putTableRequest({ slots: 4 }));
    const first = await play.node([manager.url], { name: "n" });
    const slotsOf = (node: typeof first) => [...(node.agent.current()?.assignments.values() ?? [])][0];
    await waitFor(() => slotsOf(first));
    expect(slotsOf(first)?.map(({ term }) => term)).toEqual([1, 1, 1, 1]);
    await first.agent.stop();
    const replica = slotsOf(first)?.[2]?.replicas[0]?.id;
    if (replica === undefined) throw new Error("slot 2 has a replica");
    // The node reports term 7 for slot 2, as if it had raised the term by itself while the managers were down.
    const again = await play.node([manager.url], { ...first, name: "n", positions: () => [[replica, 7, 5, 0]] });
    await waitFor(() => again.agent.isConfirmed);
    expect(slotsOf(again)?.map(({ term }) => term)).toEqual([2, 2, 8, 2]);
  });

  test("measures how long a restarting node's slots were not served", async () => {
    const { manager } = await play.manager(await play.embedded());
    const client = play.client([manager]);
    await waitForLeader([manager]);
    await client.putCluster(putClusterRequest(1));
    await client.putTable("default", putTableRequest({ slots: 4 }));
    const first = await play.node([manager.url], { name: "n" });
    await waitFor(async () => (await client.status()).isReady);
    expect((await client.node("n")).lastPause).toBeNull();
    await first.agent.stop();
    const stoppedMs = performance.now();
    await waitFor(async () => !(await client.node("n")).isAlive);
    const downMs = performance.now() - stoppedMs;
    const whileDown = await (await fetch(`${manager.url}/metrics`)).text();
    expect(whileDown).toContain("pika_manager_slots_without_leader_count 4\n");
    expect(whileDown).toContain("pika_manager_slots_lost_count 0\n");
    expect(whileDown).toContain("pika_manager_nodes_alive_count 0\n");
    expect(whileDown).toContain("pika_manager_nodes_desired_count 1\n");
    await play.node([manager.url], { ...first, name: "n" });
    const { lastPause } = await waitFor(async () => {
      const node = await client.node("n");
      return node.lastPause === null ? undefined : node;
    });
    expect(lastPause?.slots).toBe(4);
    expect(lastPause?.durationMs).toBeGreaterThanOrEqual(Math.floor(downMs));
    const metrics = await (await fetch(`${manager.url}/metrics`)).text();
    expect(metrics).toContain("pika_manager_led_slots_pause_seconds_count 1\n");
  });

  test("reports in lastSyncMs when a node's replica caught up with its leader", async () => {
    const { manager } = await play.manager(await play.embedded());
    const client = play.client([manager]);
    await waitForLeader([manager]);
    await client.putCluster(putClusterRequest(1));
    const sinceMs = Date.now();
    let state: ReplicaPosition[3] = REPLICA_COPYING;
    const positions = (): ReplicaPosition[] => [[replicaId(7), 1, state === REPLICA_COPYING ? 5 : 6, state]];
    await play.node([manager.url], { name: "n", positions });
    await waitFor(async () => (await client.node("n")).isReady);
    expect((await client.node("n")).lastSyncMs).toBeUndefined();
    state = REPLICA_IN_SYNC;
    const lastSyncMs = await waitFor(async () => (await client.node("n")).lastSyncMs);
    // Allow a second of error, because the manager derives this time from its monotonic clock.
    expect(lastSyncMs).toBeGreaterThan(sinceMs - 1000);
  });

  test("treats a known node name with an empty disk as a new node, and reports the lost slots", async () => {
    const { manager } = await play.manager(await play.embedded());
    const client = play.client([manager]);
    await waitForLeader([manager]);
    await client.putCluster(putClusterRequest(2));
    await client.putTable("two", putTableRequest({ slots: 8, replicas: 2 }));
    await client.putTable("one", putTableRequest({ slots: 8, replicas: 1 }));
    const old = await play.node([manager.url], { name: "a" });
    await play.node([manager.url], { name: "b" });
    await waitFor(async () => (await client.status()).isReady);
    const twin = await play.node([manager.url], { name: "a" });
    await waitFor(async () => (await client.nodes()).filter(({ name }) => name === "a").length === 1);
    expect(twin.agent.isConfirmed).toBe(false);
    await old.agent.stop();
    await waitFor(() => twin.agent.isConfirmed);
    const two = await waitFor(async () => {
      const table = await client.table("two");
      return table.isReady ? table : undefined;
    });
    expect(two.slots).toEqual({ total: 8, withLeader: 8, underReplicated: 0, lost: 0 });
    const one = await client.table("one");
    expect(one.slots).toMatchObject({ total: 8, withLeader: 4, lost: 4 });
    expect(notesOf(one).join()).toContain("4 of 8 slots have no replica left");
    // A node starts on the old disk again, whose node id has been retired.
    const back = await play.node([manager.url], { ...old, name: "a" });
    await waitFor(() => back.fatal[0]);
    expect(back.fatal[0]?.code).toBe("NodeRetired");
  });

  test("adds followers when more replicas are wanted, and new nodes take them", async () => {
    const { manager } = await play.manager(await play.embedded());
    const client = play.client([manager]);
    await waitForLeader([manager]);
    await client.putCluster(putClusterRequest(1));
    await client.putTable("t", putTableRequest({ slots: 8, replicas: 1 }));
    await play.node([manager.url], { name: "a" });
    await waitFor(async () => (await client.status()).isReady);
    const grown = putClusterRequest(2);
    const placement = { rebalance: "Manual", maxConcurrentMoves: 2, bandwidthMiBps: 50 } as const;
    await client.putCluster({ ...grown, spec: { ...grown.spec, placement }, generation: 2 });
    await play.node([manager.url], { name: "b" });
    await waitFor(async () => (await client.status()).isReady);
    expect(await client.moves()).toMatchObject({ count: 4, summary: { running: 0 } });
    await client.putTable("t", { ...putTableRequest({ slots: 8, replicas: 2 }), generation: 2 });
    await waitFor(async () => (await client.status()).isReady);
    expect((await client.nodes()).map(({ name, leads, replicas }) => [name, leads, replicas])).toEqual([
      ["a", 8, 8],
      ["b", 0, 8],
    ]);
    await client.deleteTable("t", { owner: "test", generation: 3 });
    await expect(client.table("t")).rejects.toMatchObject({ code: "NotFound" });
  });

  test("resumes the same cluster after a restart, and refuses another cluster's metadata", async () => {
    const directory = await play.path("metadata");
    const first = await play.manager(await play.embedded(directory));
    await waitForLeader([first.manager]);
    const client = play.client([first.manager]);
    await client.putTable("t", putTableRequest());
    const before = await client.cluster();
    await first.manager.stop();
    await first.store.close();
    const store = await play.embedded(directory);
    const second = await play.manager(store, { clusterId: before.clusterId });
    await waitForLeader([second.manager]);
    const again = play.client([second.manager]);
    expect(await again.cluster()).toEqual(before);
    expect((await again.tables()).map(({ name }) => name)).toEqual(["t"]);
    const other = "f".repeat(32);
    await expect(play.manager(store, { clusterId: other })).rejects.toMatchObject({ code: "WrongCluster" });
    await expect(play.manager(store, { clusterId: other, prefix: "/pika/x/y" })).rejects.toMatchObject({
      code: "MetadataLost",
    });
  });

  test("serves a client that starts with an outdated cluster secret and rereads it after the refusal", async () => {
    const { manager } = await play.manager(await play.embedded());
    await waitForLeader([manager]);
    const options = { managers: [manager.url], secret: "old", caller: "cli", rereadSecret: async () => SECRET };
    const client = new ManagerClient(options, new SystemClock());
    play.defer(async () => client.close());
    expect(await Promise.all([client.nodes(), client.tables()])).toEqual([[], []]);
  });

  test("refuses nodes with the wrong secret or of another cluster", async () => {
    const { manager } = await play.manager(await play.embedded());
    await waitForLeader([manager]);
    const stranger = await play.node([manager.url], { name: "stranger", clusterId: "e".repeat(32) as never });
    await waitFor(() => stranger.fatal[0]);
    expect(stranger.fatal[0]?.code).toBe("WrongCluster");
    await expect(play.client([manager], { secret: "wrong" }).status()).rejects.toMatchObject({
      code: "ManagerUnproven",
    });
    const liar = await play.node([manager.url], { name: "liar", secret: "wrong" });
    const client = play.client([manager]);
    const friend = await play.node([manager.url], { name: "friend" });
    await waitFor(() => friend.agent.current());
    expect((await client.nodes()).map(({ name }) => name)).toEqual(["friend"]);
    expect(liar.agent.current()).toBeUndefined();
  });

  test("answers a new client's concurrent requests, and accepts a URL with a trailing slash", async () => {
    const { manager } = await play.manager(await play.embedded());
    await waitForLeader([manager]);
    const client = play.client([{ url: `${manager.url}/` }]);
    const [status, nodes, tables] = await Promise.all([client.status(), client.nodes(), client.tables()]);
    expect([status.nodes.registered, nodes.length, tables.length]).toEqual([0, 0, 0]);
  });

  test("does not keep checking whether etcd is full after the manager has failed to start", async () => {
    const clock = new VirtualClock();
    const isFull = vi.fn(async () => false);
    const options = { clock, members: { isFull } as unknown as StoreMembers, clusterId: "f".repeat(32) };
    await expect(play.manager(await play.embedded(), options)).rejects.toMatchObject({ code: "MetadataLost" });
    await clock.advanceAsync(60_000);
    expect(isFull).not.toHaveBeenCalled();
  });

  test("fails to start with ListenFailed if its port is in use, and names the address", async () => {
    const { manager } = await play.manager(await play.embedded());
    const port = Number(new URL(manager.url).port);
    await expect(play.manager(await play.embedded(), { port })).rejects.toMatchObject({
      code: "ListenFailed",
      message: expect.stringContaining(`127.0.0.1:${port}`),
    });
  });
});

const OURS = "a".repeat(32);
const THEIRS = "b".repeat(32);

/** Wraps the store so that every call fails while `isDown` is true. */
function unreliable(store: MetadataStore) {
  const weather = { isDown: true };
  const proxy = new Proxy(store, {
    get: (target, name) => {
      const member: unknown = Reflect.get(target, name);
      if (typeof member !== "function") return member;
      return (...args: unknown[]) => {
        if (!weather.isDown || name === "close" || name === "watch") return Reflect.apply(member, target, args);
        return Promise.reject(new OperatingError("StoreUnavailable", "etcd at http://there:2379 does not answer"));
      };
    },
  });
  return { store: proxy, weather };
}

async function readiness(url: string): Promise<{ status: number; text: string }> {
  const reply = await fetch(`${url}/readyz`);
  return { status: reply.status, text: await reply.text() };
}

describe("a manager that is configured with a cluster id", () => {
  test.each(["clusterId", "newClusterId"] as const)(
    "starts while its store is down, and reports the outage in its readiness probe: option %s",
    async (option) => {
      const directory = await play.path("metadata");
      const first = await play.manager(await play.embedded(directory), { newClusterId: OURS });
      await waitForLeader([first.manager]);
      await first.manager.stop();
      const { store, weather } = unreliable(first.store);
      const { manager, fatal } = await play.manager(store, { [option]: OURS });
      expect((await fetch(`${manager.url}/healthz`)).status).toBe(200);
      const down = await readiness(manager.url);
      expect(down.status).toBe(503);
      expect(down.text).toContain("etcd at http://there:2379 does not answer");
      const nobody = { url: "http://127.0.0.1:1" };
      await expect(play.client([manager, nobody]).status()).rejects.toMatchObject({
        code: "StoreUnavailable",
        message: expect.stringContaining("etcd at http://there:2379 does not answer"),
      });
      weather.isDown = false;
      await waitForLeader([manager]);
      expect(await readiness(manager.url)).toEqual({ status: 200, text: "ok\n" });
      expect(manager.clusterId).toBe(OURS);
      expect(fatal).toEqual([]);
    },
  );

  test("exits without ever leading if the store turns out to belong to another cluster", async () => {
    const inner = await play.embedded();
    const owner = await play.manager(inner, { newClusterId: THEIRS });
    await waitForLeader([owner.manager]);
    await owner.manager.stop();
    const { store, weather } = unreliable(inner);
    const { manager, fatal } = await play.manager(store, { clusterId: OURS });
    weather.isDown = false;
    await waitFor(() => fatal[0]);
    expect(fatal[0]).toMatchObject({ code: "WrongCluster", message: expect.stringContaining(THEIRS) });
    expect(manager.isLeading).toBe(false);
    expect((await inner.list("/pika/test/demo/")).entries.filter(({ key }) => key.includes("manager"))).toEqual([]);
  });

  test("can be stopped cleanly while its store is still unreachable", async () => {
    const { store } = unreliable(await play.embedded());
    const { manager, fatal } = await play.manager(store, { clusterId: OURS });
    await manager.stop();
    expect(fatal).toEqual([]);
    await expect(fetch(`${manager.url}/healthz`)).rejects.toThrow();
  });

  test("creates a cluster with that id in an empty store, and refuses a store with another id", async () => {
    const store = await play.embedded();
    const { manager } = await play.manager(store, { newClusterId: OURS });
    await waitForLeader([manager]);
    expect((await play.client([manager]).cluster()).clusterId).toBe(OURS);
    const again = await play.manager(store, { newClusterId: OURS });
    expect(again.fatal).toEqual([]);
    await expect(play.manager(store, { newClusterId: THEIRS })).rejects.toMatchObject({ code: "WrongCluster" });
    expect((await play.client([manager]).cluster()).clusterId).toBe(OURS);
  });

  test("refuses a malformed id", async () => {
    const store = await play.embedded();
    await expect(play.manager(store, { newClusterId: "x" })).rejects.toMatchObject({
      message: expect.stringContaining("newClusterId is x"),
    });
  });
});
