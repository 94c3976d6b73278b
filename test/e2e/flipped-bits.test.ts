/**
 * Flips one bit in each kind of file of a RocksDB node. No client may see a wrong value, and no acknowledged write may be lost.
 */

import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import type { Redis } from "ioredis";
import { afterEach, beforeEach, expect, onTestFinished, test } from "vitest";
import { ListWriter } from "../support/clients/list-writers.ts";
import { type ClusterMember, ProcessCluster } from "../support/processes/process-cluster.ts";
import { filesIn, flipBit } from "../support/storage/disk-stores.ts";
import { waitFor } from "../support/wait-for.ts";

const KEYS = Array.from({ length: 4000 }, (_, i) => `key-${i}`);
const textOf = (key: string) => `${key} `.repeat(50);

let cluster: ProcessCluster;
beforeEach(() => {
  cluster = new ProcessCluster();
});
afterEach(() => cluster.remove());

async function fill(redis: Redis): Promise<void> {
  await Promise.all(KEYS.map((key) => redis.set(key, textOf(key))));
  expect(await redis.save()).toBe("OK");
  expect(await redis.info("persistence")).toContain("storage_engine:rocksdb");
}

async function startPair(): Promise<void> {
  await cluster.startManager();
  for (const name of ["a", "b"]) await cluster.startNode({ name });
  await cluster.create({ slots: 4, replicas: 2 });
  const redis = cluster.client("a");
  await fill(redis);
  expect(await redis.wait(1, 60_000)).toBe(1);
}

function damage(name: string, folder: string, pattern: RegExp): string {
  const [path] = filesIn(join(cluster.directory, name, folder), pattern).toSorted(
    (left, right) => statSync(right).size - statSync(left).size,
  ) as [string];
  // The newest binlog segment can end with zeros, which hold no data.
  flipBit(path, readFileSync(path).findLastIndex((byte) => byte !== 0) >> 1);
  return path;
}

/** Reads all keys, and returns the replies that are errors or wrong values. */
async function readAll(redis: Redis): Promise<unknown[]> {
  const replies = await Promise.all(KEYS.map((key) => redis.get(key).catch((error: Error) => error.message)));
  return replies.filter((reply, i) => reply !== textOf(KEYS[i] as string));
}

async function expectRefilled(node: ClusterMember, path: string): Promise<void> {
  await node.process.says(/were quarantined.*node ready/s, 120_000);
  expect(node.process.output).toContain(path);
  expect(readdirSync(join(cluster.directory, "a")).filter((name) => name.startsWith("retired-"))).toHaveLength(1);
  await cluster.whenReady(2);
  expect(await readAll(cluster.client("a"))).toEqual([]);
}

test.each([
  ["an SST file", "database", /\.sst$/],
  ["a binlog segment", "binlog", /\.log$/],
])(
  "the background check finds a flipped bit in %s, and the node hands over its slots and is refilled",
  { timeout: 240_000 },
  async (_, folder, pattern) => {
    await startPair();
    // A clean shutdown writes the memtable to an SST file.
    if (folder === "database") await cluster.end("SIGTERM", ["a"]).then(() => cluster.bringBack("a"));
    await waitFor(async () => (await cluster.leadsOf("a")) > 0, { timeoutMs: 60_000 });
    const port = cluster.portOf("b");
    const writer = new ListWriter({ name: "w", port, tags: KEYS.slice(0, 16), pauseMs: 10 });
    onTestFinished(() => writer.close());
    writer.start();
    await writer.advanced(10);
    const path = damage("a", folder, pattern);
    await cluster.client("a").config("SET", "data-check-seconds", "1");
    await expectRefilled(cluster.member("a"), path);
    await writer.stop();
    expect([await writer.faults(port), [...writer.errorReplies]]).toEqual([[], []]);
  },
);

test("a node finds a flipped bit in the database's write-ahead log at startup, and is refilled", {
  timeout: 240_000,
}, async () => {
  await startPair();
  await cluster.end("SIGKILL", ["a"]);
  const path = damage("a", "database", /^\d+\.log$/);
  await expectRefilled(await cluster.startNode({ name: "a" }), path);
});

test("a node with no other replica returns an error for damaged keys, and serves the other keys", async () => {
  await cluster.startAlone();
  await cluster.atAlone(fill);
  await cluster.end("SIGTERM");
  const path = damage("alone", "database", /\.sst$/);
  const { process } = await cluster.startAlone();
  const redis = cluster.client("alone");
  const failed = await readAll(redis);
  expect(failed.length).toSatisfy((count) => count > 0 && count < 50);
  expect([...new Set(failed)]).toEqual([expect.stringMatching(new RegExp(`^ERR the database .* is damaged.*${path}`))]);
  expect(await redis.set("new key", "value")).toBe("OK");
  expect(await redis.info("persistence")).toContain("data_damaged:1");
  await process.says("no other replica can replace");
});
