/**
 * Tests a follower that falls behind in applying its log.
 * Its volume has 200 IOPS, the other nodes have gp3, and a client overwrites keys that no node has cached.
 */

import { randomBytes } from "node:crypto";
import type { Redis } from "ioredis";
import { expect, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import type { TableSpec } from "../../node/meta/api/manager-api.ts";
import { DEFAULT_FAILOVER, printFigures, startInCloud } from "../support/cloud/scenario.ts";
import { waitFor } from "../support/wait-for.ts";

const clock = new SystemClock({ keepsAlive: true });
const SLOTS = 8;
/** Values of this size are stored in blob files, so each overwrite needs a separate disk read. */
const VALUE_BYTES = 4096;
const KEY_COUNT = 20_000;
const BATCH_KEYS = 100;
const OVERWRITE_MS = 20_000;
const RESUMED_MS = 10_000;
/** A prime step that visits every key, and keeps consecutive keys far apart. */
const STRIDE = 7919;

/**
 * Builds a replay backlog on one follower. Fills the table, empties all caches, throttles that follower's volume, and then
 * overwrites each key at most once, at up to 1,000 keys per second.
 */
async function buildBacklog(table: Partial<TableSpec>) {
  const { cluster, cloud } = await startInCloud({ volume: "unlimited" });
  await cluster.create({ slots: SLOTS, replicas: 3, ...table });
  const names = cluster.nodes.map(({ name }) => name);
  const writeBatch = async (redis: Redis, first: number, value: Buffer) => {
    const keys = Array.from({ length: BATCH_KEYS }, (_, i) => `key:${((first + i) * STRIDE) % KEY_COUNT}`);
    // Unlike SET, GETSET reads the old value even if the node has stubs.
    await Promise.all(keys.map((key) => redis.getset(key, value)));
  };
  await cluster.at("node-0", async (redis) => {
    for (let first = 0; first < KEY_COUNT; first += BATCH_KEYS)
      await writeBatch(redis, first, randomBytes(VALUE_BYTES));
    await redis.wait(2, 0);
  });
  await cluster.end("SIGTERM", names);
  await cluster.bringBack(...names);
  await cluster.putCluster(DEFAULT_FAILOVER);
  const [leader = "", slow = "", prompt = ""] = await cluster.byLeads();
  for (const name of names) {
    await cloud.volume(name).dropPageCache();
    await cloud.volume(name).limit(name === slow ? { iops: 200, megabytesPerSecond: 125, latencyMs: 0.7 } : "gp3");
  }
  const redis = cluster.client(leader);
  const untilMs = clock.monotonicMs() + OVERWRITE_MS;
  for (let first = 0; first < KEY_COUNT && clock.monotonicMs() < untilMs; first += BATCH_KEYS)
    await Promise.all([writeBatch(redis, first * 3, Buffer.from("new")), delay(clock, 100)]);
  const readMetric = async (member: string, name: string) => {
    const text = await (await fetch(`${cluster.member(member).httpUrl}/metrics`)).text();
    return Number(new RegExp(`^${name}(?:{.*})? (.*)$`, "m").exec(text)?.[1]);
  };
  return { cluster, cloud, leader, slow, prompt, readMetric };
}

test.each<[string, Partial<TableSpec>]>([
  ["a synchronous", { leaders: "Together" }],
  ["an asynchronous", { leaders: "Together", replication: "Asynchronous" }],
  ["a consistent", { leaders: "Together", consistency: "Consistent" }],
])("writes to %s table resume at the follower without a backlog when the leader hangs", async (_, table) => {
  const { cluster, leader, slow, prompt, readMetric } = await buildBacklog(table);
  const backlogEntries = await readMetric(slow, "pika_node_replay_backlog_entries");
  const stoppedMs = clock.monotonicMs();
  cluster.signal("SIGSTOP", [leader]);
  // Start a new attempt every 200 ms on its own connection, without waiting for earlier ones.
  // An early attempt can be stuck on the hung leader, and its commit can be stuck on the slow disk.
  let resumedMs: number | undefined;
  const writeAll = async (redis: Redis) => {
    await Promise.all(Array.from({ length: 4 * SLOTS }, (_, i) => redis.set(`probe:${i}`, 1)));
    resumedMs ??= clock.monotonicMs();
  };
  while (resumedMs === undefined && clock.monotonicMs() < stoppedMs + 4 * RESUMED_MS) {
    cluster.at(prompt, writeAll).catch(() => undefined);
    await delay(clock, 200);
  }
  const pauseMs = Math.round((resumedMs ?? clock.monotonicMs()) - stoppedMs);
  const slowLeads = await cluster.leadsOf(slow);
  printFigures({ backlogEntries, pauseMs, slowLeads });
  expect(pauseMs).toBeLessThan(RESUMED_MS);
  expect(slowLeads).toBe(0);
  // Check the test's premise: at 200 IOPS, the slow follower could not have applied its backlog within RESUMED_MS.
  expect(backlogEntries).toBeGreaterThan((200 * RESUMED_MS) / 1000);
});

test("the status, the metrics and a rolling update see a backlog, until it is applied", async () => {
  const { cluster, cloud, leader, slow, prompt, readMetric } = await buildBacklog({ leaders: "Together" });
  const status = await cluster.ask((client) => client.status());
  const finding = status.findings?.find(({ reason }) => reason === "ReplayBacklog");
  const entries = await readMetric(slow, "pika_node_replay_backlog_entries");
  const seconds = await readMetric(slow, "pika_node_replay_backlog_seconds");
  const askRestart = () => cluster.ask((client) => client.restartSafety(leader));
  const besidePrompt = await askRestart();
  await cluster.end("SIGKILL", [prompt]);
  const alone = await waitFor(async () => (await askRestart()).slowSuccessors, { what: "the restart to wait" });
  const exposedSlots = await readMetric("manager", "pika_manager_slots_without_successor_count");
  printFigures({ finding: finding?.figures?.[0], entries, seconds, alone, exposedSlots });
  expect([finding?.nodes, status.slots.underReplicated, besidePrompt.slowSuccessors]).toEqual([[slow], 0, undefined]);
  expect(entries).toBeGreaterThan(1000);
  expect(seconds).toBeGreaterThan(5);
  expect([alone.slots, exposedSlots]).toEqual([SLOTS, SLOTS]);

  await cloud.volume(slow).limit("unlimited");
  await waitFor(async () => (await readMetric(slow, "pika_node_replay_backlog_entries")) === 0, { timeoutMs: 30_000 });
  await waitFor(async () => (await askRestart()).slowSuccessors === undefined);
});
