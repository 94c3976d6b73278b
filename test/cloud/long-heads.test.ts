/**
 * Checks which operations on 8 kB values avoid reading the value from disk. A node stores such a value as a small head (in an SST
 * file) and a body (in a blob file). In this test, the heads are in the page cache, and the bodies are only on the gp3 volume.
 */

import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Redis } from "ioredis";
import { expect, test } from "vitest";
import { spreadOf } from "../bench/harness/statistics.ts";
import { SMALL_CACHE } from "../support/cloud/disk-load.ts";
import { parseInfoNumber, readMetric } from "../support/cloud/node-figures.ts";
import { printFigures, scaled, startInCloud } from "../support/cloud/scenario.ts";
import { runTool } from "../support/cloud/tools.ts";
import type { ClusterMember } from "../support/processes/process-cluster.ts";
import { filesIn } from "../support/storage/disk-stores.ts";
import { waitFor } from "../support/wait-for.ts";

const NODE = "node-0";
const TABLE = { slots: 8, replicas: 1 };
/** The background data check is off, because its disk reads would distort the measurements. */
const NODE_FLAGS = [...SMALL_CACHE, "--data-check-seconds", "0"];
const VALUE_BYTES = 8000;
const BATCH_KEYS = 100;
/** The number of keys per group. Each command gets its own group, so that no earlier command has cached its keys. */
const GROUP_KEYS = BATCH_KEYS * scaled(40);
const COMMANDS = ["GET", "EXISTS", "TYPE", "TTL", "DEL"];
/** The TTL of the keys for the expiry measurement. It must outlast the node's restart. */
const TTL_SECONDS = 20;
const MAX_READS = 0.2;
const REPEATS = { rounds: 7, commands: scaled(200_000) };
/** The allowed ratio of CPU time between a long and a short value. It matches the noise between rounds of the same command. */
const MAX_REPEAT_RATIO = 1.2;
const TIMEOUT_MS = 120_000;

async function forGroup(group: string, send: (key: string) => Promise<unknown>): Promise<void> {
  for (let first = 0; first < GROUP_KEYS; first += BATCH_KEYS)
    await Promise.all(Array.from({ length: BATCH_KEYS }, (_, i) => send(`${group}:${first + i}`)));
}

/** Repeats a command in pipelines, and returns the command thread's CPU microseconds per repetition. */
async function measureRepeatUs({ host, port, process }: ClusterMember, command: readonly string[]): Promise<number> {
  const readNs = () => Number.parseInt(readFileSync(`/proc/${process.pid}/task/${process.pid}/schedstat`, "utf8"), 10);
  const beforeNs = readNs();
  const load = ["-c", "4", "-P", "50", "-n", `${REPEATS.commands}`];
  await runTool(["redis-benchmark", "-h", host, "-p", `${port}`, ...load, ...command]);
  return (readNs() - beforeNs) / 1000 / REPEATS.commands;
}

test("a head is enough for DEL, EXISTS, TYPE, TTL, expiry and eviction", async () => {
  const { cluster, cloud } = await startInCloud({ volume: "unlimited", nodeCount: 1, nodeFlags: NODE_FLAGS });
  const volume = cloud.volume(NODE);
  await cluster.create(TABLE);
  await cluster.at(NODE, async (redis: Redis) => {
    for (const group of COMMANDS) await forGroup(group, (key) => redis.setex(key, 86_400, randomBytes(VALUE_BYTES)));
    await forGroup("expiry", (key) => redis.setex(key, TTL_SECONDS, randomBytes(VALUE_BYTES)));
  });
  await cluster.end("SIGTERM", [NODE]);
  await cluster.bringBack(NODE);
  const [node, redis] = [cluster.member(NODE), cluster.client(NODE)];

  /**
   * Runs `work`, which returns a key count, and returns the disk reads per key.
   * The reads include those of the flush and any compaction.
   */
  const measure = async (what: string, work: () => Promise<number>) => {
    await volume.limit("unlimited");
    await volume.dropPageCache();
    for (const path of filesIn(join(cluster.dataOf(NODE), "database"), /\.sst$/)) readFileSync(path);
    await volume.limit("gp3");
    const countCompactions = () => readMetric(node, "pika_node_engine_compactions_total");
    const [before, compactedBefore] = [volume.counts, await countCompactions()];
    const keyCount = await work();
    await redis.save();
    const reads = (volume.counts.reads - before.reads) / keyCount;
    const compactions = (await countCompactions()) - compactedBefore;
    printFigures({ what, keyCount, reads, compactions });
    return reads;
  };
  const sendToGroup = (command: string) =>
    measure(command, () => forGroup(command, (key) => redis.callBuffer(command, key)).then(() => GROUP_KEYS));

  const expiryReads = await measure("expiry", async () => {
    const lastingCount = COMMANDS.length * GROUP_KEYS;
    const dueCount = (await redis.dbsize()) - lastingCount;
    expect(dueCount, "the keys that had not expired before the measurement").toBeGreaterThan(GROUP_KEYS / 2);
    await waitFor(async () => (await redis.dbsize()) === lastingCount, { timeoutMs: TIMEOUT_MS });
    return dueCount;
  });
  expect.soft(expiryReads, "expiry").toBeLessThanOrEqual(MAX_READS);
  expect(await sendToGroup("GET"), "GET, which shows that the bodies are cold").toBeGreaterThan(0.8);
  for (const command of COMMANDS.slice(1))
    expect.soft(await sendToGroup(command), command).toBeLessThanOrEqual(MAX_READS);

  await redis.setex("shorter:0", 86_400, "value");
  for (const command of ["EXISTS", "TTL"]) {
    const ratios: number[] = [];
    for (let round = 0; round < REPEATS.rounds; round++) {
      const longUs = await measureRepeatUs(node, [command, "TYPE:0"]);
      ratios.push(longUs / (await measureRepeatUs(node, [command, "shorter:0"])));
    }
    printFigures({ what: `repeated ${command}, against a cached short key`, ...spreadOf(ratios) });
    expect.soft(spreadOf(ratios).median, `repeated ${command}`).toBeLessThan(MAX_REPEAT_RATIO);
  }

  const evictionReads = await measure("eviction", async () => {
    const maxBytes = (await readMetric(node, "pika_table_bytes")) - GROUP_KEYS * VALUE_BYTES;
    await cluster.putTable("default", { ...TABLE, quota: { maxBytes, evictionPolicy: "allkeys-lru" } });
    await waitFor(async () => (await readMetric(node, "pika_table_bytes")) <= maxBytes, { timeoutMs: TIMEOUT_MS });
    return parseInfoNumber(await redis.info(), "evicted_keys");
  });
  expect.soft(evictionReads, "eviction").toBeLessThanOrEqual(MAX_READS);
});
