/**
 * Tests reads from followers as cluster clients see them, in a `Together` table.
 * Node 0 leads, node 1 follows, and node 2 has no replica.
 */

import { Cluster, Redis } from "ioredis";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { type Clock, SystemClock } from "../../../node/base/clock.ts";
import { FRESH_MS } from "../../../node/replication/streams/freshness.ts";
import { LinkedNodes, type LinkedOptions } from "../../support/nodes/linked-nodes.ts";
import { waitFor } from "../../support/wait-for.ts";

const system = new SystemClock();
let nowMs = 0;
/** This clock stands still, so that the follower does not become stale on a busy machine. */
const clock: Clock = {
  wallMs: () => 1_800_000_000_000 + nowMs,
  monotonicMs: () => nowMs,
  after: (delayMs, run) => system.after(delayMs, run),
};
let nodes: LinkedNodes;
const clients: (Redis | Cluster)[] = [];

beforeEach(async () => {
  nodes = await new LinkedNodes({ slots: 4, cacheBytes: 128 * 1024, clock }).start();
});
afterEach(async () => {
  for (const client of clients.splice(0)) client.disconnect();
  vi.restoreAllMocks();
  await nodes.stop();
  expect(nodes.complaints).toEqual([]);
});

const portOf = (node: number) => nodes.node(node).server.port;
/** Returns the number of key lookups (hits plus misses) in the node's own data. */
const lookupsAt = (node: number) => Object.values(nodes.node(node).plane.executors.keyspace).reduce((a, b) => a + b);

async function connect(node: number, isReadOnly = false): Promise<Redis> {
  const client = new Redis({ port: portOf(node), retryStrategy: () => null });
  clients.push(client);
  if (isReadOnly) await client.readonly();
  return client;
}

/** Sends a GET, and returns the node that served it: 1 for the follower, or 0 for the leader. */
async function servingNodeOf(client: Redis): Promise<number> {
  const before = lookupsAt(1);
  await client.get("k");
  return lookupsAt(1) - before;
}

it("ioredis.Cluster sees one master, counts each key once, and reads from the replica", async () => {
  const cluster = new Cluster([{ host: "127.0.0.1", port: portOf(2) }], { scaleReads: "slave" });
  clients.push(cluster);
  const keys = Array.from({ length: 20 }, (_, i) => `key:${i}`);
  for (const key of keys) await cluster.set(key, key);
  await nodes.caughtUp();
  expect(cluster.nodes("master").map(({ options }) => options.port)).toEqual([portOf(0)]);
  expect(cluster.nodes("slave").map(({ options }) => options.port)).toEqual([portOf(1)]);
  expect(await Promise.all(cluster.nodes("master").map((node) => node.dbsize()))).toEqual([20]);
  for (const key of keys) expect(await cluster.get(key)).toBe(key);
  expect([0, 1, 2].map(lookupsAt)).toEqual([0, 20, 0]);
});

it("CLUSTER NODES and CLUSTER SHARDS do not list a node without data as a master", async () => {
  const flagsAt = async (node: number) =>
    String(await (await connect(node)).cluster("NODES"))
      .trim()
      .split("\n")
      .map((line) => line.split(" ")[2]);
  expect(await flagsAt(0)).toEqual(["myself,master", "slave"]);
  expect(await flagsAt(2)).toEqual(["master", "slave", "myself,slave,nofailover"]);
  expect(await (await connect(2)).cluster("SHARDS")).toHaveLength(1);
});

it("a follower reports itself as a replica and serves reads only after READONLY, and only in a Together table", async () => {
  const client = await connect(1);
  const state = async () => ({
    role: (await client.role())[0],
    info: /role:(\w+)/.exec(await client.info("replication"))?.[1],
    hello: ((await client.call("hello")) as string[])[11],
    serving: await servingNodeOf(client),
  });
  const master = { role: "master", info: "master", hello: "master", serving: 0 };
  expect(await state()).toEqual(master);
  await client.readonly();
  expect(await state()).toEqual({ role: "slave", info: "slave", hello: "replica", serving: 1 });
  expect(await client.role()).toEqual(["slave", "127.0.0.1", portOf(0), "connected", expect.any(Number)]);
  for (const end of ["readwrite", "reset"]) {
    await client.call(end);
    expect(await state()).toEqual(master);
    await client.readonly();
  }
  nodes.publish({ leaders: undefined });
  expect(await state()).toEqual(master);
});

it("after READONLY, a follower of a redirecting table serves reads and answers MOVED to writes", async () => {
  nodes.publish({ clientRouting: "Redirect" });
  const client = await connect(1, true);
  expect(await servingNodeOf(client)).toBe(1);
  await expect(client.set("k", 1)).rejects.toThrow(/^MOVED/);
});

it("a read at a follower sees the write that is pipelined before it, and no expired key", async () => {
  const client = await connect(1, true);
  const replies = await client.pipeline().set("k", "v", "PX", 100).get("k").exec();
  expect(replies?.[1]).toEqual([null, "v"]);
  await nodes.caughtUp();
  nodes.node(0).plane.setActiveExpiry(false);
  expect(await client.get("k")).toBe("v");
  nowMs += 100;
  await waitFor(async () => (await client.get("k")) === null);
  expect(lookupsAt(0)).toBe(1);
});

it("a follower forwards reads while its leader is silent or while it lags far behind", async () => {
  const [writer, client] = [await connect(0), await connect(1, true)];
  const { peering, plane } = nodes.node(1);
  const silence = vi.spyOn(peering.replication.grants, "watch").mockReturnValue(nowMs - FRESH_MS - 1);
  expect(await servingNodeOf(client)).toBe(0);
  expect(await client.info("replication")).toContain("master_link_status:down");
  silence.mockImplementation(() => nowMs);
  expect(await servingNodeOf(client)).toBe(1);
  for (const shard of plane.executors.all()) vi.spyOn(shard, "replayRest").mockReturnValue(new Promise(() => {}));
  await writer.set("k", "new");
  await waitFor(() => peering.following().some(({ lagEntries }) => lagEntries > 0));
  expect(await client.get("k")).toBeNull();
  nowMs += FRESH_MS + 1;
  expect(await client.get("k")).toBe("new");
});

/**
 * Stops the follower's replay, so it logs the leader's entries without applying them.
 * The follower does not become stale, because the clock stands still.
 */
function stopReplay(): void {
  for (const shard of nodes.node(1).plane.executors.all()) {
    vi.spyOn(shard, "replayRest").mockReturnValue(new Promise(() => {}));
  }
}

it("after WATCH, a READONLY connection reads from the leader, so that no update is lost", async () => {
  const client = await connect(1, true);
  stopReplay();
  for (let i = 0; i < 30; i++) {
    const replies = await client.pipeline().watch("k").get("k").exec();
    const balance = Number(i % 2 === 0 ? replies?.[1]?.[1] : await client.mget("k"));
    expect(
      await client
        .multi()
        .set("k", balance + 1)
        .exec(),
    ).toEqual([[null, "OK"]]);
  }
  expect(await (await connect(0)).get("k")).toBe("30");
  expect(await servingNodeOf(client)).toBe(1);
  await client.watch("other");
  expect(await servingNodeOf(client)).toBe(0);
  await client.unwatch();
  expect(await servingNodeOf(client)).toBe(1);
});

it.each([0, 1, 2])("keys that a client of node %i tracks with BCAST are read from the leader", async (node) => {
  const [writer, listener, client] = [await connect(0), await connect(node), await connect(1, true)];
  await listener.call("client", "tracking", "on", "bcast", "prefix", "cached:");
  stopReplay();
  await writer.set("cached:1", "new");
  expect(await client.get("cached:1")).toBe("new");
  expect(await servingNodeOf(client)).toBe(1);
});

it("a READONLY connection with CLIENT TRACKING reads from the leader", async () => {
  const client = await connect(1, true);
  await client.call("client", "tracking", "on");
  expect(await servingNodeOf(client)).toBe(0);
});

it.each([
  ["optin", "yes", [1, 0, 1]],
  ["optout", "no", [0, 1, 0]],
])("with %s, only the reads that are tracked go to the leader", async (mode, word, servingNodes) => {
  const client = await connect(1, true);
  await client.call("client", "tracking", "on", mode);
  const first = await servingNodeOf(client);
  await client.call("client", "caching", word);
  expect([first, await servingNodeOf(client), await servingNodeOf(client)]).toEqual(servingNodes);
});

it("after WAIT, a READONLY connection reads its own write even at a lagging follower", async () => {
  const client = await connect(1, true);
  expect(await servingNodeOf(client)).toBe(1);
  stopReplay();
  await client.set("k", "new");
  await waitFor(() =>
    nodes
      .node(1)
      .peering.following()
      .some(({ lagEntries }) => lagEntries > 0),
  );
  await client.wait(0, 0);
  expect(await client.get("k")).toBe("new");
});

it("a follower serves uncached keys while it applies writes, but forwards reads with long replies", async () => {
  const [writer, client] = [await connect(0), await connect(1, true)];
  const keys = Array.from({ length: 200 }, (_, i) => `key:${i}`);
  const write = (version: number) => Promise.all(keys.map((key) => writer.set(key, `${version}${key.repeat(300)}`)));
  await write(1);
  await nodes.caughtUp();
  await nodes.node(1).plane.save();
  const { misses } = nodes.node(1).plane.engine.stats;
  const [values] = await Promise.all([Promise.all(keys.map((key) => client.get(key))), write(2)]);
  expect(values.map((value) => value?.replace(/^[12]/, ""))).toEqual(keys.map((key) => key.repeat(300)));
  expect(nodes.node(1).plane.engine.stats.misses).toBeGreaterThan(misses);
  expect(lookupsAt(0)).toBe(0);
  await writer.rpush("long", ...Array.from({ length: 20_000 }, (_, i) => i));
  await nodes.caughtUp();
  expect(await client.lrange("long", 0, -1)).toHaveLength(20_000);
  expect(lookupsAt(0)).toBe(1);
});

const PLAIN_USER = { name: "app", rules: "on nopass ~* &* +@all", passwordHashes: [], id: 1 };
const LOCAL_USER = { ...PLAIN_USER, readFrom: "Local" } as const;

/** Replaces the nodes with new ones, whose table has a user with `readFrom: Local`. */
async function startWithLocalUser(options: LinkedOptions): Promise<void> {
  await nodes.stop();
  nodes = await new LinkedNodes({ clock, ...options, table: { ...options.table, users: [LOCAL_USER] } }).start();
}

async function connectAsUser(node: number): Promise<Redis> {
  const client = await connect(node);
  await client.auth("pika~default_app~any");
  return client;
}

it.each<[string, LinkedOptions]>([
  ["Together", {}],
  ["Spread", { isSpread: true }],
  ["Range", { isSpread: true, firstKeys: ["", "~1", "~2"] }],
  ["Standalone", { table: { clientRouting: "Standalone" } }],
  ["Redirect", { isSpread: true, table: { clientRouting: "Redirect" } }],
])(
  "in a %s table, a follower answers a user with readFrom: Local, and still reports the role master",
  async (_, options) => {
    await startWithLocalUser(options);
    const key = nodes.tagOf(0);
    const [leader, follower] = [await connectAsUser(0), await connectAsUser(1)];
    await leader.set(key, "v");
    await nodes.caughtUp();
    expect([await leader.get(key), await follower.get(key)]).toEqual(["v", "v"]);
    expect([0, 1, 2].map(lookupsAt)).toEqual([1, 1, 0]);
    expect((await follower.role())[0]).toBe("master");
  },
);

/**
 * Starts a Spread table, and returns two keys whose slots node 1 follows.
 * The keys have the value `old` on node 1, and `new` on their leader.
 */
async function startWithStaleKeys(): Promise<[string, string]> {
  await startWithLocalUser({ isSpread: true });
  const [key, other] = [nodes.tagOf(0), nodes.tagOf(3)];
  const writer = await connect(0);
  await writer.mset(key, "old", other, "old");
  await nodes.caughtUp();
  stopReplay();
  await writer.mset(key, "new", other, "new");
  return [key, other];
}

it("with readFrom: Local, the leader still serves scripts, transactions, multi-slot reads, and watched or tracked reads", async () => {
  const [key, other] = await startWithStaleKeys();
  const client = await connectAsUser(1);
  expect(await client.call("eval_ro", "return redis.call('get', KEYS[1])", 1, key)).toBe("new");
  expect(await client.multi().get(key).exec()).toEqual([[null, "new"]]);
  expect(await client.mget(key, other)).toEqual(["new", "new"]);
  await client.xadd(`${key}s`, "1-1", "f", "v");
  expect(await client.xread("BLOCK", 1, "STREAMS", `${key}s`, 0)).toHaveLength(1);
  await client.watch(key);
  expect(await client.get(key)).toBe("new");
  await client.unwatch();
  await (await connect(2)).call("client", "tracking", "on", "bcast", "prefix", other);
  expect([await client.get(key), await client.get(other)]).toEqual(["old", "new"]);
  await client.call("client", "tracking", "on");
  expect(await client.get(key)).toBe("new");
});

it("readFrom: Local applies only while the connection's user has the setting and the local replica is fresh", async () => {
  const [key] = await startWithStaleKeys();
  const client = await connectAsUser(1);
  expect(await (await connect(1, true)).get(key)).toBe("new");
  expect(await (await connectAsUser(2)).get(key)).toBe("new");
  nodes.publish({ users: [PLAIN_USER] });
  expect(await client.get(key)).toBe("new");
  nodes.publish({});
  expect(await client.get(key)).toBe("old");
  vi.spyOn(nodes.node(1).peering.replication.grants, "watch").mockReturnValue(nowMs - FRESH_MS - 1);
  expect(await client.get(key)).toBe("new");
});

it("a pipelined read is served locally unless an earlier forwarded command writes to its slot", async () => {
  const [key, other] = await startWithStaleKeys();
  const client = await connectAsUser(1);
  const replies = await client.pipeline().get(nodes.tagOf(2)).get(key).set(key, "own").get(other).get(key).exec();
  expect(replies?.map(([, reply]) => reply)).toEqual([null, "old", "OK", "old", "own"]);
  expect(await client.get(key)).toBe("old");
});

it("a follower prefetches pipelined reads from disk, and keeps their replies in order with those of forwarded reads", async () => {
  let readMs = 0;
  await startWithLocalUser({ isSpread: true, cacheBytes: 128 * 1024, onReadSync: () => (nowMs += readMs) });
  const client = await connectAsUser(1);
  const keys = Array.from({ length: 300 }, (_, i) => `key:${i}`);
  const followed = keys.map((key) => `${nodes.tagOf(0)}${key}`);
  await Promise.all([...followed, ...keys].map((key) => client.set(key, key.repeat(300))));
  await nodes.caughtUp();
  await nodes.flush();
  readMs = 1;
  vi.spyOn(nodes.node(1).peering.replication.grants, "watch").mockImplementation(() => nowMs);
  const readAhead = vi.spyOn(nodes.node(1).plane.engine, "readAhead");
  await Promise.all(followed.map((key) => client.get(key)));
  expect(readAhead).toHaveReturnedWith(true);
  const { misses } = nodes.node(1).plane.engine.stats;
  expect(await Promise.all(keys.map((key) => client.get(key)))).toEqual(keys.map((key) => key.repeat(300)));
  expect(nodes.node(1).plane.engine.stats.misses).toBeGreaterThan(misses);
  expect(lookupsAt(0)).toBe(0);
});
