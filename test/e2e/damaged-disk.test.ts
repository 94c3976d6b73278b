/**
 * Tests a disk failure under a node that uses LevelDB.
 * Its SST files are truncated while they are memory-mapped, so the kernel kills the process with SIGBUS, as after a read error.
 * The next start must name the damaged file, and the other node must take over without losing data.
 */

import { readdirSync, truncateSync } from "node:fs";
import { join } from "node:path";
import type { Redis } from "ioredis";
import { afterAll, expect, test } from "vitest";
import { listLevelTables } from "../../node/base/level-files/level-tables.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

/** Returns a key's value. One value in 100 is large enough to be stored as two records, a head and a body. */
const textOf = (key: string) => key.padEnd(key.endsWith("00") ? 8000 : 900, "x");
/** Enough keys to overflow the memtable, so that some soon reach SST files. */
const KEYS = Array.from({ length: 24_000 }, (_, i) => `key-${i}`);

const cluster = new ProcessCluster();
afterAll(() => cluster.remove());

const startNode = (name: string) => cluster.startNode({ name, flags: ["--cache-bytes", "4Mi", "--engine", "leveldb"] });

async function forAll(redis: Redis, ask: (redis: Redis, key: string) => Promise<unknown>): Promise<unknown[]> {
  const answers: unknown[] = [];
  for (let at = 0; at < KEYS.length; at += 500) {
    answers.push(...(await Promise.all(KEYS.slice(at, at + 500).map((key) => ask(redis, key)))));
  }
  return answers;
}

test("a node that crashes on truncated SST files reports the cause, and is refilled from the other replicas", {
  timeout: 240_000,
}, async () => {
  await cluster.startManager();
  const first = await startNode("a");
  await startNode("b");
  await cluster.create({ slots: 2, replicas: 2 });
  await waitFor(async () => (await cluster.leadsOf("a")) > 0, { timeoutMs: 60_000 });
  const writer = cluster.client("b");
  await forAll(writer, (redis, key) => redis.set(key, textOf(key)));
  expect(await writer.wait(1, 60_000)).toBe(1);
  const database = join(cluster.directory, "a", "database");
  await waitFor(() => listLevelTables(database).length > 0, {
    timeoutMs: 30_000,
    what: "tables on the first node's disk",
  });
  // Read all keys, so that LevelDB memory-maps the SST files.
  await forAll(cluster.client("a"), (redis, key) => redis.get(key));
  for (const { path } of listLevelTables(database)) truncateSync(path, 0);
  await forAll(cluster.client("a"), (redis, key) => redis.get(key)).catch(() => undefined);
  expect(await first.process.ended()).toBe("SIGBUS");
  const again = await startNode("a");
  await again.process.says("node ready", 120_000);
  expect(again.process.output).toMatch(/cannot be read completely[^\n]*\.ldb[^\n]*0 of its \d+ bytes/);
  expect(again.process.output).toContain("were quarantined");
  expect(readdirSync(join(cluster.directory, "a")).filter((name) => name.startsWith("retired-"))).toHaveLength(1);
  await cluster.whenReady(2);
  await expect
    .poll(async () => (await cluster.ask((client) => client.status())).notes)
    .toContainEqual(expect.stringMatching(/^a has damaged data \(.*\.ldb.*resyncing/));
  expect(
    (await forAll(cluster.client("a"), (redis, key) => redis.get(key))).filter(
      (value, i) => value !== textOf(KEYS[i] as string),
    ),
  ).toEqual([]);
});
