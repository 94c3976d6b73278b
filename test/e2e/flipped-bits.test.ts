/** One flipped bit in each kind of file of a node with RocksDB. No client sees a wrong value, and no acknowledged write is lost. */

import { once } from "node:events";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import { afterEach, beforeEach, expect, test } from "vitest";
import { ListWriter } from "../support/clients/list-writers.ts";
import { freePort } from "../support/free-port.ts";
import { putClusterRequest, putTableRequest } from "../support/managers/managers.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { filesIn, flipBit } from "../support/storage/disk-stores.ts";
import { waitFor } from "../support/wait-for.ts";

const KEYS = Array.from({ length: 4000 }, (_, i) => `key-${i}`);
const textOf = (key: string) => `${key} `.repeat(50);

let cluster: ProcessCluster;
let connections: Redis[];
let ports: Map<string, readonly number[]>;
beforeEach(() => {
  cluster = new ProcessCluster();
  connections = [];
  ports = new Map();
});
afterEach(async () => {
  for (const connection of connections) connection.disconnect();
  await cluster.remove();
}, 60_000);

async function startNode(name: string, membership = cluster.nodeFlags(name)) {
  const own = ports.get(name) ?? [await freePort(), await freePort(), await freePort()];
  ports.set(name, own);
  const process = cluster.start([
    membership,
    ["--port", "--peer-port", "--http-port"].flatMap((flag, i) => [flag, `${own[i]}`]),
  ]);
  await process.says("node ready", 120_000);
  return { process, port: own[0] as number, redis: connect(name) };
}

function connect(name: string): Redis {
  const redis = new Redis({ host: "127.0.0.1", port: ports.get(name)?.[0] ?? 0, retryStrategy: () => null });
  redis.on("error", () => undefined);
  connections.push(redis);
  return redis;
}

async function fill(redis: Redis): Promise<void> {
  await Promise.all(KEYS.map((key) => redis.set(key, textOf(key))));
  expect(await redis.save()).toBe("OK");
  expect(await redis.info("persistence")).toContain("storage_engine:rocksdb");
}

async function startPair() {
  await cluster.startManager();
  await cluster.ask((client) => client.putCluster(putClusterRequest(2)));
  await cluster.ask((client) => client.putTable("default", putTableRequest({ slots: 4, replicas: 2 })));
  const [a, b] = await Promise.all([startNode("a"), startNode("b")]);
  await cluster.whenReady(2);
  await fill(a.redis);
  expect(await a.redis.wait(1, 60_000)).toBe(1);
  return { a, b };
}

function damage(name: string, folder: string, pattern: RegExp): string {
  const [path] = filesIn(join(cluster.directory, name, folder), pattern).toSorted(
    (left, right) => statSync(right).size - statSync(left).size,
  ) as [string];
  flipBit(path, statSync(path).size >> 1);
  return path;
}

/** The replies that are not the keys' values. */
async function readAll(redis: Redis): Promise<unknown[]> {
  const replies = await Promise.all(KEYS.map((key) => redis.get(key).catch((error: Error) => error.message)));
  return replies.filter((reply, i) => reply !== textOf(KEYS[i] as string));
}

async function expectRefilled(node: Awaited<ReturnType<typeof startNode>>, path: string): Promise<void> {
  await node.process.says(/were quarantined.*node ready/s, 120_000);
  expect(node.process.output).toContain(path);
  expect(readdirSync(join(cluster.directory, "a")).filter((name) => name.startsWith("retired-"))).toHaveLength(1);
  await cluster.whenReady(2);
  expect(await readAll(connect("a"))).toEqual([]);
}

test.each([
  ["an SST file", "database", /\.sst$/],
  ["a binlog segment", "binlog", /\.log$/],
])(
  "the background check finds it in %s, and the node hands over and is refilled",
  { timeout: 240_000 },
  async (_, folder, pattern) => {
    const { a, b } = await startPair();
    // A clean shutdown writes the memtable to an SST file.
    if (folder === "database") await a.process.stop();
    const node = folder === "database" ? await startNode("a") : a;
    await waitFor(async () => (await cluster.ask((client) => client.node("a"))).leads > 0);
    const writer = new ListWriter({ name: "w", port: b.port, tags: KEYS.slice(0, 16), pauseMs: 5 });
    writer.start();
    await writer.advanced(10);
    const path = damage("a", folder, pattern);
    await node.redis.config("SET", "data-check-seconds", "1");
    await expectRefilled(node, path);
    await writer.stop();
    expect([await writer.faults(b.port), [...writer.errorReplies]]).toEqual([[], []]);
    writer.close();
  },
);

test("in the write-ahead log, it is found at the start, and the node is refilled", { timeout: 240_000 }, async () => {
  const { a } = await startPair();
  a.process.signal("SIGKILL");
  await a.process.ended();
  const path = damage("a", "database", /^\d+\.log$/);
  await expectRefilled(await startNode("a"), path);
});

test("a node with the only copy answers an error for the damaged keys, and serves the others", async () => {
  const flags = ["node", "--host", "127.0.0.1", "--data-dir", join(cluster.directory, "a")];
  const first = await startNode("a", flags);
  await fill(first.redis);
  await Promise.all([first.process.stop(), once(first.redis, "end")]);
  const path = damage("a", "database", /\.sst$/);
  const { redis, process } = await startNode("a", flags);
  const failed = await readAll(redis);
  expect(failed.length).toSatisfy((count) => count > 0 && count < 50);
  expect([...new Set(failed)]).toEqual([expect.stringMatching(new RegExp(`^ERR the database .* is damaged.*${path}`))]);
  expect(await redis.set("new key", "value")).toBe("OK");
  expect(await redis.info("persistence")).toContain("data_damaged:1");
  expect(process.output).toContain("no other replica can replace");
});
