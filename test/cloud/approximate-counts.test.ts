/**
 * Tests a table with approximate key counts, on a leader and a follower with gp3 volumes.
 * The table starts with keys of all storage forms, and SETEX then overwrites every key five times.
 */

import { join } from "node:path";
import { expect, test } from "vitest";
import { generationOf, KIND_DROPPED_TREE, KIND_PAGE } from "../../node/engine/format/key-codec.ts";
import { buildLoad, type LoadFlags, sendLoad } from "../bench/beyond-memory/load.ts";
import { FILL_SECONDS } from "../bench/shapes/shapes.ts";
import { Repeater, SMALL_CACHE } from "../support/cloud/disk-load.ts";
import { measureDatabaseBytes } from "../support/cloud/disk-use.ts";
import { parseInfoNumber, readMetric } from "../support/cloud/node-figures.ts";
import { dropCleanPages } from "../support/cloud/page-cache.ts";
import { printFigures, scaled, startInCloud } from "../support/cloud/scenario.ts";
import { createDiskStore } from "../support/storage/disk-stores.ts";
import { waitFor } from "../support/wait-for.ts";

const MACHINES = { volume: "unlimited", nodeCount: 2, memoryMib: 256, nodeFlags: SMALL_CACHE } as const;
const KEY_COUNT = scaled(300_000);
const SESSIONS: LoadFlags = { load: "sessions:fill", keys: KEY_COUNT, bytes: 500, seconds: FILL_SECONDS };
/** Loads from shapes.go that each write 0.1 % of the keys. They create long records, B+tree collections and B+tree strings. */
const OTHER_LOADS = ["profiles:fill", "timelines:fill", "feeds:fill", "tags:fill", "pages:fill", "expiring"];
const OTHER = { count: Math.ceil(KEY_COUNT / 1000), bytes: 100_000, ttl: 86_400 };
const PASSES = 5;
const DROP_MS = 1000;
const EXACT_MS = 300_000;
/** The byte that identifies each kind of database entry. See docs/formats/keys.md. */
const KINDS = { bodies: 0x00, records: 0x01, pages: KIND_PAGE, expiries: 0x03, droppedTrees: KIND_DROPPED_TREE };
const KIND_OFFSET = 8;

/** Counts the entries of each kind in the database of a stopped node. */
async function countEntries(location: string): Promise<Record<string, number>> {
  const store = createDiskStore(location);
  await store.open();
  const iterator = store.iterate({ gte: Buffer.of(0), lt: Buffer.of(0xff) });
  const counts = new Map<number | undefined, number>();
  try {
    for (let entries = await iterator.next(1000); entries.length > 0; entries = await iterator.next(1000)) {
      for (const { key } of entries.filter((entry) => generationOf(entry.key) > 0))
        counts.set(key[KIND_OFFSET], (counts.get(key[KIND_OFFSET]) ?? 0) + 1);
    }
  } finally {
    await iterator.close();
    await store.close();
  }
  return Object.fromEntries(Object.entries(KINDS).map(([name, kind]) => [name, counts.get(kind) ?? 0]));
}

test("overwrites read no disk and leave nothing behind, and the counts become exact", async () => {
  const { cluster, cloud } = await startInCloud(MACHINES);
  await cluster.create({
    slots: 16,
    replicas: 2,
    leaders: "Together",
    keyCount: "Approximate",
    replication: "Asynchronous",
  });
  const names = await cluster.byLeads();
  const databaseOf = (name: string) => join(cluster.dataOf(name), "database");
  buildLoad(cluster.directory);
  /** Sends a load to the leader, and waits until the follower has applied it. */
  const send = async (flags: LoadFlags) => {
    const [leader = "", follower = ""] = await cluster.byLeads();
    const report = await sendLoad({ ...cluster.member(leader), directory: cluster.directory }, flags);
    await cluster.whenReady();
    const readBacklog = () => readMetric(cluster.member(follower), "pika_node_replay_backlog_entries");
    await waitFor(async () => (await readBacklog()) === 0, { timeoutMs: EXACT_MS });
    return report;
  };

  for (const [i, load] of OTHER_LOADS.entries())
    await send({
      ...SESSIONS,
      load,
      from: i * OTHER.count,
      to: (i + 1) * OTHER.count,
      bytes: OTHER.bytes,
      ttl: OTHER.ttl,
    });
  await send({ ...SESSIONS, from: OTHER_LOADS.length * OTHER.count });
  await cluster.end("SIGTERM", names);
  for (const name of names) {
    const { bodies, pages, records } = await countEntries(databaseOf(name));
    printFigures({ name, when: "after the fill", bodies, pages, records });
    expect(Math.min(bodies ?? 0, pages ?? 0), "the bodies and pages of the fill").toBeGreaterThanOrEqual(OTHER.count);
  }
  await cluster.bringBack(...names);
  for (const name of names) await cloud.volume(name).limit("gp3");

  /** Runs a load, and returns each node's disk reads per command and the peak size of its database. */
  const measure = async (flags: LoadFlags) => {
    const nodes = names.map((name) => ({ name, readsBefore: cloud.volume(name).counts.reads, peakBytes: 0 }));
    const sampler = Repeater.start(DROP_MS, async () => {
      for (const node of nodes) {
        node.peakBytes = Math.max(node.peakBytes, measureDatabaseBytes(databaseOf(node.name)));
        // Drop the page cache. This small data set would fit in it, and reading an old record would then not
        // count as a disk read.
        await dropCleanPages(databaseOf(node.name));
      }
    });
    const { commandCount, seconds } = await send(flags);
    sampler.stop();
    const reads = nodes.map(({ name, readsBefore }) => (cloud.volume(name).counts.reads - readsBefore) / commandCount);
    const figures = { reads, peakBytes: nodes.map(({ peakBytes }) => peakBytes) };
    printFigures({ load: flags.load, rate: commandCount / seconds, ...figures });
    return figures;
  };
  const passes = [];
  for (let pass = 0; pass < PASSES; pass++) passes.push(await measure(SESSIONS));
  // Ignore the first pass. Its overwrites still read the old records, until a sweep has found which keys of the slot are B+trees.
  const reads = passes.slice(1).flatMap((pass) => pass.reads);
  expect.soft(Math.max(...reads), "the reads for a SETEX").toBeLessThanOrEqual(0.1);
  for (const [i, name] of names.entries()) {
    const peaks = passes.map(({ peakBytes }) => peakBytes[i] ?? 0);
    expect.soft(peaks.at(-1), `the last size of ${name}`).toBeLessThan(1.25 * Math.max(...peaks.slice(0, -2)));
  }
  const gets = await measure({ ...SESSIONS, load: "sessions:read", seconds: 5 });
  expect.soft(Math.max(...gets.reads), "GET, which shows that the records are cold").toBeGreaterThan(0.4);

  await cluster.putTable("exact", { slots: 1, replicas: 2 });
  await cluster.whenReady();
  const session = ["0".repeat(16), OTHER.ttl, "v".repeat(SESSIONS.bytes)] as const;
  await cluster.at("node-0", (redis) => redis.setex(...session), { username: "exact", password: "any" });
  const readBytes = (name: string, table: string) =>
    readMetric(cluster.member(name), `pika_table_bytes{table="${table}"}`);
  const sessionBytes = Math.max(...(await Promise.all(names.map((name) => readBytes(name, "exact")))));

  // When the leader stops, the follower takes over, and reports its own counts.
  for (const name of await cluster.byLeads()) {
    const redis = cluster.client(name);
    const isExact = async () => parseInfoNumber(await redis.info(), "key_counts_exact") === 1;
    await waitFor(isExact, { timeoutMs: EXACT_MS, what: `exact counts at ${name}` });
    expect.soft(await redis.dbsize(), `DBSIZE at ${name}`).toBe(KEY_COUNT);
    await expect.poll(() => readBytes(name, "default")).toBe(KEY_COUNT * sessionBytes);
    await cluster.end("SIGTERM", [name]);
    const left = { bodies: 0, records: KEY_COUNT + 1, pages: 0, expiries: 1, droppedTrees: 0 };
    expect.soft(await countEntries(databaseOf(name)), `${name}, with the one key of the exact table`).toEqual(left);
  }
});
