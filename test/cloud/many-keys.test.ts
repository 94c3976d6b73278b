/**
 * Runs commands over many uncached keys whose values exceed the cache, while a client of another table reads a
 * cached key on every node.
 */

import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import type { Redis } from "ioredis";
import { expect, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import type { TableSpec } from "../../node/meta/api/manager-api.ts";
import { STEADY_MS } from "../../operator/manager/failover/core/leader-spread.ts";
import { DEFAULT_FAILOVER, printFigures, startInCloud } from "../support/cloud/scenario.ts";
import type { VolumeKind } from "../support/cloud/volume.ts";
import { waitFor } from "../support/wait-for.ts";

const clock = new SystemClock({ keepsAlive: true });
/** Values of this size are stored in blob files, so each needs a separate disk read. */
const VALUE_BYTES = 4096;
const CACHE_BYTES = 16 * 1024 * 1024;
const BATCH_KEYS = 200;
const MAX_WAIT_MS = 500;
const GP3_IOPS = 3000;
const TIMEOUT_MS = 600_000;
const TOGETHER = { slots: 8, replicas: 2, leaders: "Together" } as const;
const SPREAD = { slots: 64, replicas: 2, leaders: "Spread" } as const;
const RANGES: Partial<TableSpec> = { slots: 2, replicas: 3, consistency: "Consistent", splitKeys: ["key:3"] };

const keysOf = (count: number, prefix = "key") => Array.from({ length: count }, (_, i) => `${prefix}:${i}`);

/** Starts three nodes, writes the keys, and restarts the nodes so that their caches are empty. */
async function startCold(keys: readonly string[], table: Partial<TableSpec>, volume: VolumeKind) {
  const { cluster, cloud } = await startInCloud({
    volume: "unlimited",
    nodeFlags: ["--cache-bytes", `${CACHE_BYTES}`],
  });
  await cluster.create(table);
  const names = cluster.nodes.map(({ name }) => name);
  await cluster.at("node-0", async (redis) => {
    for (let first = 0; first < keys.length; first += BATCH_KEYS) {
      await redis.mset(keys.slice(first, first + BATCH_KEYS).flatMap((key) => [key, randomBytes(VALUE_BYTES)]));
      await redis.wait(1, 0);
    }
  });
  await cluster.end("SIGTERM", names);
  await cluster.bringBack(...names);
  await cluster.putTable("other", { slots: 1, replicas: 3 });
  await cluster.putCluster(DEFAULT_FAILOVER);
  // Wait out the leader balancing that starts STEADY_MS after the restart, so that it is not mistaken for
  // an effect of the commands.
  await delay(clock, 1.5 * STEADY_MS);
  await cluster.whenReady();
  const [leader = "", , forwarder = ""] = await cluster.byLeads();
  const others = names.map((name) => cluster.client(name, { username: "other", password: "any" }));
  for (const redis of others) await redis.set("cached", 1);
  for (const name of names) await cloud.volume(name).limit(volume);

  const hasReplayed = async (name: string) => {
    const text = await (await fetch(`${cluster.member(name).httpUrl}/metrics`)).text();
    return !/^pika_node_replay_backlog_entries\S* [1-9]/m.test(text);
  };
  const pids = cluster.nodes.map(({ process }) => process.pid);
  const countReads = () => names.map((name) => cloud.volume(name).counts.reads);
  const readEpoch = async () => (await cluster.ask((client) => client.status())).epoch;

  /**
   * Runs a command on a node, and waits until the followers have applied it.
   * Asserts that the other table was not delayed, and that no leader changed.
   */
  const measure = async <Reply>(what: string, at: string, command: (redis: Redis) => Promise<Reply>) => {
    for (const name of names) await cloud.volume(name).dropPageCache();
    const [before, epoch] = [countReads(), await readEpoch()];
    let isOver = false;
    const probes = Promise.all(others.map((redis) => findLongestWait(redis, pids, () => isOver)));
    const redis = cluster.client(at);
    const fromMs = clock.monotonicMs();
    const reply = await command(redis);
    const elapsedMs = Math.round(clock.monotonicMs() - fromMs);
    await redis.wait(1, 0);
    for (const name of names) await waitFor(() => hasReplayed(name), { timeoutMs: TIMEOUT_MS });
    isOver = true;
    const waits = await probes;
    const waitsMs = waits.map(({ waitMs }) => waitMs);
    const reads = countReads().map((count, i) => count - (before[i] as number));
    const iops = Math.round((1000 * Math.max(...reads)) / elapsedMs);
    printFigures({ what, elapsedMs, reads, iops, waits });
    expect.soft(Math.max(...waitsMs), what).toBeLessThan(MAX_WAIT_MS);
    expect.soft(await readEpoch(), "the topology's epoch").toBe(epoch);
    return { reply, iops };
  };
  return { leader, forwarder, measure };
}

/**
 * Returns the slowest GET's latency. `coreWaitMs` is the longest that any node's command thread waited for a core during that
 * GET. A high value means that the test machine is overloaded.
 */
async function findLongestWait(redis: Redis, pids: readonly number[], isOver: () => boolean) {
  const readCoreWaits = () =>
    pids.map((pid) => Number(readFileSync(`/proc/${pid}/schedstat`, "utf8").split(" ")[1]) / 1e6);
  let longest = { waitMs: 0, coreWaitMs: 0 };
  while (!isOver()) {
    const [fromMs, before] = [clock.monotonicMs(), readCoreWaits()];
    const value = await redis.get("cached").catch(() => null);
    const waitMs = value === null ? Number.POSITIVE_INFINITY : Math.round(clock.monotonicMs() - fromMs);
    const coreWaitMs = Math.round(Math.max(...readCoreWaits().map((ms, i) => ms - (before[i] as number))));
    if (waitMs > longest.waitMs) longest = { waitMs, coreWaitMs };
    await delay(clock, 50);
  }
  return longest;
}

test.each([
  { where: "one slot", table: TOGETHER, prefix: "{key}", count: 50_000 },
  { where: "a Together table", table: TOGETHER, prefix: "key", count: 20_000 },
  { where: "a Spread table", table: SPREAD, prefix: "key", count: 20_000 },
  { where: "a consistent Range table", table: RANGES, prefix: "key", count: 10_000 },
])(
  "EXISTS of 6,000 and a forwarded DEL of $count cold keys in $where hold up no other table",
  async ({ table, prefix, count }) => {
    const keys = keysOf(count, prefix);
    const { leader, forwarder, measure } = await startCold(keys, table, "small");
    expect((await measure("EXISTS", leader, (redis) => redis.exists(keys.slice(0, 6000)))).reply).toBe(6000);
    expect((await measure("DEL", forwarder, (redis) => redis.del(keys))).reply).toBe(count);
  },
  TIMEOUT_MS,
);

test("MGET of 10,000 cold keys and a MULTI of 1,000 use at least half of gp3's IOPS", async () => {
  const keys = keysOf(30_000);
  const { leader, measure } = await startCold(keys, TOGETHER, "gp3");
  const mget = await measure("MGET", leader, (redis) => redis.mgetBuffer(keys.filter((_, i) => i % 3 === 0)));
  const gets = keys.filter((_, i) => i % 30 === 1).map((key) => ["strlen", key]);
  const multi = await measure("MULTI", leader, (redis) => redis.multi(gets).exec());
  expect(mget.reply.filter((value) => value?.length === VALUE_BYTES).length).toBe(10_000);
  expect(multi.reply).toEqual(gets.map(() => [null, VALUE_BYTES]));
  expect(Math.min(mget.iops, multi.iops)).toBeGreaterThan(GP3_IOPS / 2);
});
