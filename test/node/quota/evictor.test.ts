/** Tests tables with an eviction policy, through clients of three linked nodes. */

import { expect, onTestFinished, test, vi } from "vitest";
import { tableId } from "../../../node/meta/ids.ts";
import { EVICTION_POLICIES } from "../../../node/meta/tables/table-quota.ts";
import { sendMany } from "../../support/clients/common-calls.ts";
import type { RespClient } from "../../support/clients/resp-client.ts";
import type { LinkedNodes } from "../../support/nodes/linked-nodes.ts";
import { openNodes } from "../../support/nodes/open-nodes.ts";
import { waitFor } from "../../support/wait-for.ts";

const VALUE = "v".repeat(1000);
const maxBytes = 200_000;

async function write(client: RespClient, count: number, lineOf: (i: number) => string): Promise<void> {
  expect(new Set(await sendMany(client, count, lineOf))).toEqual(new Set(["OK"]));
}

async function countExisting(client: RespClient, count: number, prefix: string): Promise<number> {
  return (await sendMany(client, count, (i) => `EXISTS ${prefix}${i}`)).filter((reply) => reply === 1).length;
}

function settled(nodes: LinkedNodes, limitBytes = maxBytes): Promise<unknown> {
  return waitFor(() => nodes.usedBytes <= limitBytes, { what: "the table to be within its limit" });
}

test.each(EVICTION_POLICIES.slice(1))(
  "an evicting table accepts every write and stays near its limit: %s",
  async (evictionPolicy) => {
    // The data exceeds the record cache, so both stored keys and unflushed keys get evicted.
    const nodes = await openNodes({ quota: { maxBytes, evictionPolicy }, cacheBytes: 128 * 1024 });
    const client = nodes.client(2);
    await write(client, 700, (i) => `SET k${i} ${VALUE} EX ${1000 + i}`);
    expect(nodes.usedBytes).toBeLessThan(1.1 * maxBytes);
    await settled(nodes);
    expect(nodes.usedBytes).toBeGreaterThan(0.97 * maxBytes);
    const evictedCount = 700 - Number(await client.call("DBSIZE"));
    await waitFor(async () => String(await client.call("INFO stats")).includes(`evicted_keys:${evictedCount}\r`), {
      what: "INFO",
    });
    await nodes.caughtUp();
    const digests = (index: number) =>
      Promise.all([...nodes.node(index).plane.replicas.all()].map((one) => one.digest()));
    expect(await digests(1)).toEqual(await digests(0));
    expect(nodes.complaints).toEqual([]);
  },
);

test.each([
  ["allkeys-lru", "GET"],
  ["allkeys-lfu", "GET"],
  ["volatile-lru", "TOUCH"],
] as const)(
  "%s keeps the keys that %s accesses, without writing to the log or the database",
  async (evictionPolicy, command) => {
    const nodes = await openNodes({ quota: { maxBytes, evictionPolicy } });
    const client = nodes.client(0);
    await write(client, 20, (i) => `SET hot${i} ${VALUE} EX 1000`);
    await write(client, 20, (i) => `SET asked${i} ${VALUE} EX 1000`);
    const written = () => [nodes.node(0).plane.engine.stats.dirtyBytes, nodes.leaders.map(({ state }) => state.index)];
    const before = written();
    for (let i = 0; i < 5; i++) await sendMany(client, 20, (key) => `${command} hot${key}`);
    expect(written()).toEqual(before);
    for (let round = 0; round < 12; round++) {
      await sendMany(client, 20, (i) => `${command} hot${i}`);
      await sendMany(client, 20, (i) => `TTL asked${i}`);
      await write(client, 50, (i) => `SET cold${round}-${i} ${VALUE} EX 1000`);
    }
    expect(await countExisting(client, 20, "hot")).toBe(20);
    expect(await countExisting(client, 20, "asked")).toBeLessThan(15);
  },
);

test("volatile-ttl still evicts after the leader's wall clock jumps past all expiry times", async () => {
  const nodes = await openNodes({ quota: { maxBytes, evictionPolicy: "volatile-ttl" } });
  const { now } = Date;
  for (const index of [0, 1, 2]) nodes.node(index).plane.time.useMajority(now() - performance.now(), false);
  const jump = vi.spyOn(Date, "now").mockImplementation(() => now() + 86_400_000);
  onTestFinished(() => jump.mockRestore());
  await write(nodes.client(0), 400, (i) => `SET k${i} ${VALUE} EX 1000`);
  await settled(nodes);
});

test("reads on a follower and in scripts protect a key from LRU eviction", async () => {
  const nodes = await openNodes({ quota: { maxBytes, evictionPolicy: "allkeys-lru" } });
  const [client, reader] = [nodes.client(0), nodes.client(1)];
  await client.pipeline(`SET followed ${VALUE}`, `SET scripted ${VALUE}`, `SET unused ${VALUE}`);
  await write(client, 180, (i) => `SET a${i} ${VALUE}`);
  await nodes.caughtUp();
  const commandCount = () => nodes.leaders.reduce((sum, shard) => sum + shard.commandCount, 0);
  const before = commandCount();
  const leader = nodes.table(0);
  const heard = Promise.withResolvers<void>();
  const noteReport = leader.noteReport.bind(leader);
  leader.noteReport = (from, message) => {
    noteReport(from, message);
    if (message.readKeys.length > 0) heard.resolve();
  };
  expect(await reader.pipeline("READONLY", "STRLEN followed")).toEqual(["OK", 1000]);
  expect(commandCount()).toBe(before);
  await heard.promise;
  await client.call(["EVAL", "return redis.call('STRLEN', 'scripted')", "0"]);
  await write(client, 100, (i) => `SET b${i} ${VALUE}`);
  await settled(nodes);
  expect(await client.pipeline("EXISTS followed", "EXISTS scripted", "EXISTS unused")).toEqual([1, 1, 0]);
});

test("volatile-ttl evicts the keys that expire first, whether or not they are flushed", async () => {
  const nodes = await openNodes({ quota: { maxBytes, evictionPolicy: "volatile-ttl" } });
  const client = nodes.client(0);
  await write(client, 80, (i) => `SET late${i} ${VALUE} EX 9000`);
  await write(client, 50, (i) => `SET stored${i} ${VALUE} EX 1000`);
  await nodes.flush();
  await write(client, 50, (i) => `SET dirty${i} ${VALUE} EX 2000`);
  await write(client, 90, (i) => `SET lasting${i} ${VALUE}`);
  await settled(nodes);
  expect(await countExisting(client, 50, "stored")).toBe(0);
  expect(await countExisting(client, 50, "dirty")).toBeLessThan(30);
  expect([await countExisting(client, 80, "late"), await countExisting(client, 90, "lasting")]).toEqual([80, 90]);
});

test("volatile-lru evicts all of the few keys with a TTL before it answers OOM", async () => {
  const nodes = await openNodes({ quota: { maxBytes, evictionPolicy: "volatile-lru" }, isSpread: true });
  const client = nodes.client(0);
  await write(client, 10, (i) => `SET ${nodes.tagOf(1)}volatile${i} ${VALUE} EX 1000`);
  await write(client, 185, (i) => `SET ${nodes.tagOf(i % 2)}lasting${i} ${VALUE}`);
  await nodes.flush();
  let count = 0;
  // These writes go to a node that has no key with a TTL to evict.
  await waitFor(async () => (await client.call(`SET ${nodes.tagOf(0)}more${count++} ${VALUE}`)) !== "OK", {
    what: "OOM",
  });
  expect(await countExisting(client, 10, `${nodes.tagOf(1)}volatile`)).toBe(0);
  expect(await client.call("DBSIZE")).toBe(185 + count - 1);
  expect(nodes.table(0).status.isFull).toBe(true);
});

test("volatile-random does not evict a key whose TTL was removed after it was sampled", async () => {
  const nodes = await openNodes({ quota: { maxBytes, evictionPolicy: "volatile-random" }, slots: 1 });
  const client = nodes.client(0);
  await write(client, 190, (i) => `SET k${i} ${VALUE} EX 1000`);
  await waitFor(() => nodes.table(0).size?.evictor?.coldness, { what: "a sample" });
  await sendMany(client, 190, (i) => `PERSIST k${i}`);
  await write(client, 40, (i) => `SET new${i} ${VALUE} EX 1000`);
  await settled(nodes);
  expect(await countExisting(client, 190, "k")).toBe(190);
});

test("an eviction publishes `evicted` instead of `del`, aborts a WATCH, and invalidates client-side caches", async () => {
  const nodes = await openNodes({ quota: { maxBytes, evictionPolicy: "volatile-ttl" } });
  const [client, subscriber, watcher, tracker] = [0, 2, 2, 1].map((index) => nodes.client(index)) as [
    RespClient,
    RespClient,
    RespClient,
    RespClient,
  ];
  await client.pipeline("CONFIG SET notify-keyspace-events Ege", "SELECT 3", `SET victim ${VALUE} EX 1000`);
  await subscriber.call("PSUBSCRIBE __keyevent@*");
  await watcher.pipeline("SELECT 3", "WATCH victim");
  await tracker.pipeline("HELLO 3", "CLIENT TRACKING ON", "SELECT 3", "STRLEN victim");
  await client.call(`SET large ${"v".repeat(maxBytes - 500)}`);
  expect(await subscriber.takePushes(1)).toEqual([["pmessage", "__keyevent@*", "__keyevent@3__:evicted", "victim"]]);
  expect(await tracker.takePushes(1)).toEqual([["invalidate", ["victim"]]]);
  expect((await watcher.pipeline("MULTI", "GET victim", "EXEC")).at(-1)).toBe(null);
});

test("eviction covers all numbered databases, but never removes function libraries", async () => {
  const nodes = await openNodes({ quota: { maxBytes, evictionPolicy: "allkeys-lru" } });
  const client = nodes.client(0);
  await client.call(["FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() return 7 end)"]);
  for (const database of [0, 5, 15]) {
    await client.call(`SELECT ${database}`);
    await write(client, 30, (i) => `SET k${i} ${VALUE}`);
    if (database === 5) await nodes.flush();
  }
  await client.call("SWAPDB 5 6");
  nodes.limit({ maxBytes: 1, evictionPolicy: "allkeys-lru" });
  await waitFor(() => nodes.leaders.every(({ recordCount }) => recordCount === 0), { what: "all keys to go" });
  nodes.limit(undefined);
  expect(await client.call("FCALL f 0")).toBe(7);
});

test("no more large collections are evicted than the limit requires", async () => {
  const nodes = await openNodes({ quota: { maxBytes: 1_000_000, evictionPolicy: "allkeys-lru" } });
  const client = nodes.client(0);
  const fields = Array.from({ length: 200 }, (_, i) => `f${i} ${"v".repeat(200)}`).join(" ");
  for (let i = 0; i < 40; i++) expect(await client.call(`HSET h${i} ${fields}`)).toBe(200);
  await settled(nodes, 1_000_000);
  await nodes.flush();
  const storedBytes = () => nodes.leaders.reduce((sum, { data }) => sum + data.sizeBytes, 0);
  await waitFor(() => storedBytes() === nodes.usedBytes, { what: "the collector" });
  expect(storedBytes()).toBeGreaterThan(880_000);
});

test("the node with the coldest keys evicts, not the one that is written to", async () => {
  const nodes = await openNodes({ quota: { maxBytes, evictionPolicy: "volatile-ttl" }, isSpread: true });
  const client = nodes.client(0);
  await write(client, 90, (i) => `SET ${nodes.tagOf(1)}soon${i} ${VALUE} EX 100`);
  await write(client, 100, (i) => `SET ${nodes.tagOf(0)}late${i} ${VALUE} EX 9000`);
  await waitFor(() => [0, 1].every((index) => nodes.table(index).size?.evictor?.coldness), { what: "samples" });
  for (let i = 100; i < 130; i++) {
    await client.call(`SET ${nodes.tagOf(0)}late${i} ${VALUE} EX 9000`);
    await settled(nodes);
  }
  expect(await countExisting(client, 130, `${nodes.tagOf(0)}late`)).toBeGreaterThan(127);
});

test("a consistent table keeps evicting after a failover", async () => {
  const nodes = await openNodes({ quota: { maxBytes, evictionPolicy: "allkeys-lfu" }, isConsistent: true });
  const old = await nodes.elected();
  const index = [0, 1, 2].findIndex((one) => nodes.node(one) !== old);
  await write(nodes.client(index), 300, (i) => `SET a${i} ${VALUE}`);
  await nodes.stopNode(old);
  const leader = await nodes.elected();
  await write(nodes.client(index), 300, (i) => `SET b${i} ${VALUE}`);
  await settled(nodes);
  const isCommitted = () =>
    [...leader.plane.executors.leading(tableId(1))].every((one) => one.commitIndex === one.state.index);
  await waitFor(isCommitted, { what: "the evictions to be committed" });
  expect(await nodes.client(index).call("DBSIZE")).toBeGreaterThan(190);
  expect(nodes.complaints).toEqual([]);
});

test("a table that is being restored answers OOM instead of evicting", async () => {
  const nodes = await openNodes();
  await write(nodes.client(0), 210, (i) => `SET k${i} ${VALUE}`);
  nodes.limit({ maxBytes, evictionPolicy: "allkeys-lru" }, { isRestoring: true });
  expect(nodes.table(0).refuseGrowth()).toMatch(/^OOM .*quota\.maxBytes.*restore never evicts/);
  expect(nodes.table(0).size?.evictor).toBeUndefined();
});
