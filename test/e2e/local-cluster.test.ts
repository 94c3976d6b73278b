/**
 * Three nodes under `pika up` serve any key at any node, fail over, and are restored from their backup.
 * `make test` runs this file, so it needs nothing but the packages: no root, no other program and no /proc.
 */

import { Cluster } from "ioredis";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { ListWriter } from "../support/clients/list-writers.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { spreadQuickstart } from "../support/processes/spread-quickstart.ts";
import { verifyTable } from "../support/processes/verify-table.ts";
import { eventually, waitFor } from "../support/wait-for.ts";

const NODES = [0, 1, 2];
const ORDERS = { username: "orders", password: "quick-start-only" };

let cluster: LocalClusterProcess;
const client = (node: number, login: { username?: string; password?: string } = {}) => cluster.client(node, login);

beforeAll(async () => {
  cluster = await LocalClusterProcess.create("demo", NODES.length);
  const backup = `  backup: {url: "${cluster.archiveUrl}", tables: [orders]}\n`;
  const started = await cluster.up(cluster.writeManifest(spreadQuickstart().replace(/^spec:\n/m, `$&${backup}`)));
  expect(started).toMatchObject({ code: 0, stdout: expect.stringContaining("ready: cluster demo") });
}, 180_000);
afterAll(() => cluster?.remove());

describe("a local cluster", { timeout: 180_000 }, () => {
  test("any node answers for any key", async () => {
    const clients = NODES.map((node) => client(node));
    const keys = Array.from({ length: 60 }, (_, i) => `any:${i}`);
    for (const [i, key] of keys.entries()) await clients[i % 3]?.set(key, `value ${i}`);
    for (const redis of clients) {
      expect(await Promise.all(keys.map((key) => redis.get(key)))).toEqual(keys.map((_, i) => `value ${i}`));
      expect(await redis.mget(keys)).toEqual(keys.map((_, i) => `value ${i}`));
      expect(await redis.dbsize()).toBe(60);
    }
    const found: string[] = [];
    for await (const page of client(1).scanStream({ match: "any:*" })) found.push(...(page as string[]));
    expect(found.toSorted()).toEqual(keys.toSorted());
    expect(await client(2).del(...keys)).toBe(60);
  });

  test("on every node, each table reports its own Redis version, 7.4 or 7.0, and formats replies as that version does", async () => {
    const tables = [
      [{}, "7.4", "9.9"],
      [ORDERS, "7.0", "9.9000000000000004"],
    ] as const;
    for (const [login, version, score] of tables) {
      await client(0, login).zadd("scores", "9.9", "a");
      for (const redis of NODES.map((node) => client(node, login))) {
        expect(await redis.info("server")).toContain(`redis_version:${version}.`);
        expect(await redis.zscore("scores", "a")).toBe(score);
      }
      await client(0, login).del("scores");
    }
  });

  test("a Redis Cluster client discovers the nodes and reaches every slot", async () => {
    const smart = new Cluster([{ host: "127.0.0.1", port: cluster.clientPort(0) }]);
    onTestFinished(() => smart.disconnect());
    for (let i = 0; i < 50; i++) await smart.set(`smart:${i}`, i);
    expect(await Promise.all(Array.from({ length: 50 }, (_, i) => smart.get(`smart:${i}`)))).toEqual(
      Array.from({ length: 50 }, (_, i) => `${i}`),
    );
    expect(smart.nodes("master").length).toBe(3);
  });

  test("blocking pops, transactions and WATCH work through a node that does not lead the key's slot", async () => {
    for (const node of NODES) {
      const [waiter, requester] = [client(node), client(node)];
      const pusher = client((node + 1) % 3);
      const popped = waiter.blpop(`queue:${node}`, 0);
      await eventually(
        () => requester.info("clients"),
        (info) => /blocked_clients:[1-9]/.test(info),
      );
      await pusher.rpush(`queue:${node}`, "job");
      expect(await popped).toEqual([`queue:${node}`, "job"]);
      const results = await pusher.multi().set(`{t${node}}a`, 1).incr(`{t${node}}a`).exec();
      expect(results).toEqual([
        [null, "OK"],
        [null, 2],
      ]);
      await waiter.watch(`{t${node}}a`);
      await pusher.set(`{t${node}}a`, "changed");
      expect(await waiter.multi().set(`{t${node}}a`, "lost").exec()).toBeNull();
    }
  });

  test("WAIT counts followers for writes sent through any node, and expired keys are deleted without being accessed", async () => {
    const counter = client(1);
    const keptCount = await counter.dbsize();
    for (const node of NODES) {
      const redis = client(node);
      for (let i = 0; i < 20; i++) await redis.psetex(`wait:${node}:${i}`, 1000, "x");
      expect(await redis.wait(1, 60_000)).toBeGreaterThanOrEqual(1);
      expect(await redis.wait(9, 1)).toBeLessThan(3);
    }
    await eventually(
      () => counter.dbsize(),
      (count) => count === keptCount,
    );
  });

  test("writes succeed while the manager is paused", async () => {
    const resume = cluster.pause("manager-0");
    try {
      for (const node of NODES) {
        const redis = client(node);
        for (let i = 0; i < 30; i++) expect(await redis.set(`down:${i}`, node)).toBe("OK");
      }
    } finally {
      resume();
    }
  });

  test("the slots of a killed node fail over without a lost write, and the node catches up when it returns", async () => {
    await cluster.ready();
    const [own, foreign] = [await cluster.keysLedBy(1, 5), await cluster.keysLedBy(2, 5)];
    const redis = client(0);
    for (const key of own) await redis.set(key, "before");
    expect(await redis.wait(1, 60_000)).toBe(1);
    const writer = new ListWriter({ name: "w", port: cluster.clientPort(0), tags: foreign, pauseMs: 20 });
    onTestFinished(() => writer.close());
    writer.start();
    await writer.advanced(20);

    const resume = cluster.keepDown("node-1");
    onTestFinished(resume);
    const leaders = async () => (await cluster.holdersOf("default")).map(([leader]) => leader);
    await eventually(leaders, (nodes) => !nodes.includes(1), 60_000);
    expect(await redis.mget(own)).toEqual(own.map(() => "before"));
    for (const key of own) await redis.set(key, "meanwhile");
    await writer.advanced(20);
    resume();
    await cluster.ready();

    await writer.stop();
    expect([[...writer.errorReplies], writer.disconnectCount]).toEqual([[], 0]);
    expect(await writer.faults(cluster.clientPort(1))).toEqual([]);
    for (const node of NODES) expect(await client(node).mget(own)).toEqual(own.map(() => "meanwhile"));
    expect(await verifyTable(cluster, "default")).toMatchObject({ code: 0 });
  });

  test("a table is restored to the moment before its FLUSHALL", async () => {
    await cluster.ready();
    await cluster.restorable(1);
    const orders = client(0, ORDERS);
    const keys = Array.from({ length: 100 }, (_, i) => `order:${i}`);
    await Promise.all(keys.map((key) => orders.set(key, key)));
    await orders.hset("customer", { name: "Ada" });
    // Log entries have timestamps in whole milliseconds, so leave a gap on both sides of the restore time.
    const momentMs = Date.now() + 2;
    await waitFor(() => Date.now() > momentMs + 2);
    await orders.set("too late", "v");
    await orders.flushall();
    await cluster.restorable(momentMs);

    const target = `redis://${ORDERS.username}:${ORDERS.password}@127.0.0.1:${cluster.clientPort(0)}`;
    const restored = await cluster.pika(
      "restore",
      "--table",
      "orders",
      "--time",
      new Date(momentMs).toISOString(),
      target,
    );
    expect(restored, restored.stderr).toMatchObject({ code: 0 });
    for (const node of NODES) {
      const redis = client(node, ORDERS);
      expect(await redis.mget(keys)).toEqual(keys);
      expect([await redis.hget("customer", "name"), await redis.dbsize()]).toEqual(["Ada", keys.length + 1]);
    }
  });
});
