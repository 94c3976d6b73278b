/** A local cluster grows, shrinks and changes its placement, and its clients notice nothing. */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { Cluster, type Redis } from "ioredis";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";

const PATIENT = { timeout: 90_000 };
const PACE_MS = 40;
/** One hash tag for each of eight slots, in their order. */
const TAGS = ["aa", "b", "ad", "c", "ac", "d", "ab", "a"];
const FIELDS = Array.from({ length: 300 }, (_, i) => `field ${i}`).sort();
const EXPIRY_MS = 4e12;
const FOLLOWERS = { default: 1, single: 0 };
/** ioredis reports a nil invalidation as an empty message. */
const ALL_INVALIDATED = "__redis__:invalidate ";
const clock = new SystemClock();

let cluster: LocalClusterProcess;
const open: { disconnect(): void }[] = [];

function manifest({ nodes = 3, zones = "", placement = "", ofDefault = "" }): string {
  const object = (kind: string, name: string, spec: string) =>
    `{apiVersion: pika.io/v1alpha1, kind: ${kind}, metadata: {name: ${name}}, spec: {${spec}}}`;
  const table = (name: string, spec: string) => object("PikaTable", name, `clusterRef: {name: c}, slots: 8, ${spec}`);
  const ofNodes = `nodes: {replicas: ${nodes}, zones: [${zones}], storage: {onScaleIn: Delete}}`;
  const objects = [
    object("PikaCluster", "c", `${ofNodes}, placement: {${placement}}`),
    table("default", ofDefault),
    table("single", "replicas: 1"),
    table("smart", "clientRouting: Redirect, minInSyncReplicas: 1"),
  ];
  return cluster.writeManifest(objects.join("\n---\n"));
}

async function pika(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await cluster.pika(...args);
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

const apply = (options: Parameters<typeof manifest>[0]) => pika("apply", "-f", manifest(options), "--wait");

/** Connects without automatic reconnects, so that a broken connection fails the test. */
function connect(node: number, username = "default", protocol: 2 | 3 = 3): Redis {
  return cluster.client(node, { username, password: "any", protocol });
}

const holdersOf = (table: string) => cluster.holdersOf(table);
const leadersOf = async (table: string) => [...new Set((await holdersOf(table)).map(([leader]) => leader))];
const nodesOf = async (table: string) => [...new Set((await holdersOf(table)).flat())].sort();

/** Calls each function of `rounds` repeatedly while `change` runs, and once more afterwards. */
async function during(rounds: readonly (() => Promise<void>)[], change: () => Promise<void>): Promise<void> {
  let isOver = false;
  const repeat = async (round: () => Promise<void>) => {
    while (!isOver) await round().then(() => delay(clock, PACE_MS));
    await round();
  };
  const changed = change().finally(() => {
    isOver = true;
  });
  await Promise.all([changed, ...rounds.map(repeat)]);
}

/**
 * Returns a function that increments a counter in every slot. Each reply proves that no earlier write was lost or applied twice.
 */
function counter(redis: Redis | Cluster): () => Promise<void> {
  let count = 0;
  return async () => {
    count++;
    assert.deepEqual(
      await Promise.all(TAGS.map((tag) => redis.incr(`{${tag}}count`))),
      TAGS.map(() => count),
    );
  };
}

/**
 * Returns a function that runs a transaction with WATCH in the next slot.
 * No other client writes the watched key, so EXEC must never return nil, even across a hand-over.
 */
function transactor(redis: Redis, followers: number): () => Promise<void> {
  const counts = TAGS.map(() => 0);
  let turn = 0;
  return async () => {
    const slot = turn++ % TAGS.length;
    const [key, count] = [`{${TAGS[slot]}}pairs`, counts[slot] ?? 0];
    await redis.watch(key);
    const replies = await redis.multi().incr(key).incr(key).exec();
    assert.deepEqual(replies?.flat(), [null, count + 1, null, count + 2]);
    counts[slot] = count + 2;
    assert((await redis.wait(followers, 0)) >= followers);
  };
}

/** Fills a table, and returns a function that checks that DBSIZE, KEYS and SCAN each see every key exactly once. */
async function census(redis: Redis): Promise<() => Promise<void>> {
  for (const tag of TAGS) {
    await redis.mset(`{${tag}}count`, 0, `{${tag}}pairs`, 0);
    await redis.hset(`{${tag}}hash`, ...FIELDS.flatMap((field) => [field, "v"]));
    await redis.pexpireat(`{${tag}}hash`, EXPIRY_MS);
  }
  const keys = TAGS.flatMap((tag) => ["count", "pairs", "hash"].map((name) => `{${tag}}${name}`)).sort();
  return async () => {
    assert.equal(await redis.dbsize(), keys.length);
    assert.deepEqual((await redis.keys("*")).sort(), keys);
    assert.deepEqual((await redis.scanStream().toArray()).flat().sort(), keys);
  };
}

/** Starts a BLPOP, a WATCH and an HSCAN in one slot, and returns a function that completes and checks them. */
async function straddle(table: keyof typeof FOLLOWERS, tag: string): Promise<() => Promise<void>> {
  const [waiter, redis] = [connect(0, table), connect(1, table)];
  const [queue, hash] = [`{${tag}}queue`, `{${tag}}hash`];
  const popped = waiter.blpop(queue, 0).catch(String);
  await redis.pexpireat(hash, EXPIRY_MS + 1);
  await redis.watch(`{${tag}}count`);
  const [cursor, first] = await redis.hscan(hash, 0, "COUNT", 20);
  expect(cursor).not.toBe("0");
  return async () => {
    expect(await redis.wait(FOLLOWERS[table], 0)).toBe(FOLLOWERS[table]);
    expect(await redis.multi().del(hash).exec()).toBeNull();
    const [, rest] = await redis.hscan(hash, cursor, "COUNT", 1000);
    expect([...first, ...rest].filter((text) => text !== "v").sort()).toEqual(FIELDS);
    expect(await redis.pexpiretime(hash)).toBe(EXPIRY_MS + 1);
    await redis.rpush(queue, "job");
    expect(await popped).toEqual([queue, "job"]);
  };
}

/**
 * Sets up the long-lived state of an application, such as subscriptions and blocked reads, in database 3 on three nodes.
 * Returns a function that writes through a given node and checks that this state still works.
 */
async function straddleApplication(table: string): Promise<(node: number) => Promise<void>> {
  // The listener uses RESP2, where invalidations are pub/sub messages. ioredis does not expose them in RESP3.
  const [listener, redis] = [connect(0, table, 2), connect(1, table)];
  onTestFinished(() => {
    for (const client of [listener, redis]) client.disconnect();
  });
  const streams = TAGS.map((tag) => `{${tag}}stream`);
  const inDatabase = async (node: number, database: number) => {
    const client = connect(node, table);
    await client.select(database);
    return client;
  };
  const deliver = (client: Redis, key: string) =>
    client.xreadgroup("GROUP", "g", "c", "COUNT", 1, "BLOCK", 0, "STREAMS", key, ">").catch(String);
  await redis.select(2);
  for (const key of streams) {
    await redis.xgroup("CREATE", key, "g", "$", "MKSTREAM");
    await redis.xadd(key, "1-0", "f", "v");
    await deliver(redis, key);
  }
  await redis.swapdb(2, 3);
  await redis.select(3);
  const body = "return redis.call('xadd', KEYS[1], '2-0', 'f', 'v')";
  await redis.function("LOAD", "REPLACE", `#!lua name=l\nredis.register_function('add', function(KEYS) ${body} end)`);
  const sha = String(await redis.script("LOAD", "return redis.call('xpending', KEYS[1], 'g')[1]"));
  await redis.config("SET", "notify-keyspace-events", "Kt");
  const consumers = await Promise.all(streams.map(() => inDatabase(2, 3)));
  const consumed = streams.map((key, at) => deliver(consumers[at] as Redis, key));
  const read = (await inDatabase(2, 3))
    .xread("BLOCK", 0, "STREAMS", ...streams, ...TAGS.map(() => "1-0"))
    .catch(String);
  const heard = new Set<string>();
  listener.on("message", (channel, message) => heard.add(`${channel} ${message}`));
  await redis.call("CLIENT", "TRACKING", "ON", "REDIRECT", await listener.client("ID"));
  await listener.subscribe("__redis__:invalidate", "news", ...streams.map((key) => `__keyspace@3__:${key}`));
  return async (node) => {
    const writer = await inDatabase(node, 3);
    for (const key of streams) await redis.xlen(key);
    expect(await writer.publish("news", "hello")).toBe(1);
    // XREAD returns whichever stream wakes it first. So write to one stream, and to the others only after XREAD has returned.
    for (const key of streams.slice(0, 1)) await writer.fcall("add", 1, key);
    expect(await read).toEqual([[streams[0], [["2-0", ["f", "v"]]]]]);
    for (const key of streams.slice(1)) await writer.fcall("add", 1, key);
    expect(await Promise.all(consumed)).toEqual(streams.map((key) => [[key, [["2-0", ["f", "v"]]]]]));
    for (const key of streams) expect(await writer.evalsha(sha, 1, key)).toBe(2);
    const due = streams.flatMap((key) => [`__keyspace@3__:${key} xadd`, `__redis__:invalidate ${key}`]);
    const listMissing = async () => {
      // A stalled leader loses its lease, which invalidates all tracked keys. Read the keys again so that they are tracked again.
      if (heard.delete(ALL_INVALIDATED)) {
        for (const key of streams) await redis.xlen(key);
        for (const key of streams) await writer.pexpireat(key, EXPIRY_MS);
      }
      return [...due, "news hello"].filter((message) => !heard.has(message));
    };
    await expect.poll(listMissing, PATIENT).toEqual([]);
    await writer.flushdb();
  };
}

const rounds: (() => Promise<void>)[] = [];

beforeAll(async () => {
  cluster = await LocalClusterProcess.create("c", 5);
  expect(await cluster.up(manifest({}))).toMatchObject({ code: 0, stderr: "" });
  for (const [table, followers] of Object.entries(FOLLOWERS))
    rounds.push(await census(connect(0, table)), counter(connect(1, table)), transactor(connect(2, table), followers));
  // Allow many redirects.
  // Two nodes redirect a client to each other until both know of a hand-over, which can take a while on a busy machine.
  const smart = new Cluster([{ host: "127.0.0.1", port: cluster.clientPort(0) }], {
    redisOptions: { username: "smart", password: "any" },
    retryDelayOnMoved: 20,
    maxRedirections: 1000,
  });
  open.push(smart.on("error", () => {}));
  rounds.push(counter(smart));
});

afterAll(async () => {
  for (const one of open) one.disconnect();
  await cluster.remove();
});

describe("a local cluster", { timeout: 240_000 }, () => {
  test.each([5, 3])("scales to %i nodes without a client error, a lost write or a duplicated write", async (nodes) => {
    const ends = await Promise.all(TAGS.flatMap((tag) => [straddle("default", tag), straddle("single", tag)]));
    const tryApplication = await straddleApplication("single");
    await during(rounds, async () => void (await apply({ nodes })));
    await tryApplication(nodes - 1);
    await Promise.all(ends.map((end) => end()));
    for (const table of ["default", "single", "smart"])
      expect(await nodesOf(table)).toEqual([0, 1, 2, 3, 4].slice(0, nodes));
    await expect
      .poll(() => cluster.ask(), PATIENT)
      .toMatchObject({ nodes: { registered: nodes }, moves: { isBalanced: true } });
    expect(cluster.record.children).toHaveLength(1 + nodes);
    expect(existsSync(cluster.dataOf("node-4"))).toBe(nodes === 5);
    await expect.poll(() => connect(2).info("keyspace"), PATIENT).toContain("keys=24,expires=8");
  });

  test("switches a table to leaders: Together, fails all its slots over to one node, and switches back to Spread", async () => {
    const tryApplication = await straddleApplication("default");
    await during(rounds, async () => void (await apply({ ofDefault: "leaders: Together" })));
    await tryApplication(2);
    const holders = await holdersOf("default");
    const [leader = -1, follower = -1] = holders[0] ?? [];
    expect(holders).toEqual(TAGS.map(() => [leader, follower]));
    const redis = connect(follower);
    const read = () => redis.mget(TAGS.map((tag) => `{${tag}}count`));
    const counts = await read();
    expect(await redis.wait(1, 0)).toBe(1);
    await cluster.ready();
    // Keep the node down, or the supervisor would restart it before the failover.
    const resume = cluster.keepDown(`node-${leader}`);
    try {
      await expect.poll(() => leadersOf("default"), PATIENT).not.toEqual([leader]);
      expect(await leadersOf("default")).toEqual([follower]);
    } finally {
      resume();
    }
    await apply({});
    expect(await nodesOf("default")).toEqual([0, 1, 2]);
    await expect.poll(() => leadersOf("default"), PATIENT).toHaveLength(3);
    expect(await read()).toEqual(counts);
  });

  test("moves a slot with pika move, and aborts a move with pika cancel", async () => {
    const redis = connect(0, "single");
    const value = randomBytes(1024 * 1024);
    await apply({ placement: "rebalance: Manual, bandwidthMiBps: 1" });
    // At this bandwidth the copy would take more than a minute.
    for (let i = 0; i < 64; i++) await redis.rpush(`{${TAGS[0]}}large`, value);
    const before = await holdersOf("single");
    const to = ((before[0]?.[0] ?? 0) + 1) % 3;
    await pika("move", "single/0", "--to", `c-nodes-${to}`);
    await expect.poll(() => pika("rebalance", "--dry-run")).toMatch(/single\/0 .* copying/);
    expect(await pika("cancel")).toContain("1 move cancelled");
    await expect.poll(() => holdersOf("single")).toEqual(before);
    await apply({ placement: "rebalance: Manual, bandwidthMiBps: 500" });
    const readLong = async () =>
      assert.deepEqual(await redis.lrangeBuffer(`{${TAGS[0]}}large`, 60, -1), Array(4).fill(value));
    await during([readLong], async () => void (await pika("move", "single/0", "--to", `c-nodes-${to}`, "--wait")));
    expect((await holdersOf("single"))[0]).toEqual([to]);
    await redis.del(`{${TAGS[0]}}large`);
  });

  test("adds zones to a running cluster, and confines a table to one zone", async () => {
    await apply({ zones: "{name: a}, {name: b}", ofDefault: "placement: {zones: [a]}" });
    expect(await nodesOf("default")).toEqual([0, 2]);
    expect(await connect(1).dbsize()).toBe(24);
  });
});
