/** Checks that leadership moves away from a node with a degraded volume, but not from a healthy volume that clients saturate. */

import { randomBytes } from "node:crypto";
import type { Redis } from "ioredis";
import { expect, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import type { TableSpec } from "../../node/meta/api/manager-api.ts";
import { COLD_VALUE_BYTES, drawColdKey, fillColdKeys, Repeater, SMALL_CACHE } from "../support/cloud/disk-load.ts";
import { dropCleanPages } from "../support/cloud/page-cache.ts";
import { DEFAULT_FAILOVER, printFigures, startInCloud } from "../support/cloud/scenario.ts";
import { runTool } from "../support/cloud/tools.ts";
import type { VolumeKind } from "../support/cloud/volume.ts";
import { waitFor } from "../support/wait-for.ts";

const clock = new SystemClock({ keepsAlive: true });
const MOVED_MS = 120_000;
const PHASE_MS = 120_000;
const TABLE = { slots: 4, replicas: 3, leaders: "Together" } as const;
const ASYNCHRONOUS = { replication: "Asynchronous" } as const;

/** Starts three nodes whose data stay out of the page cache. */
async function startCold(table: Partial<TableSpec>, { volume, fsync }: { volume: VolumeKind; fsync: string }) {
  const { cluster, cloud } = await startInCloud({ volume: "gp3", nodeFlags: [...SMALL_CACHE, "--fsync", fsync] });
  await cluster.create({ ...TABLE, ...table });
  await fillColdKeys(cluster);
  await cluster.putCluster(DEFAULT_FAILOVER);
  for (const { name } of cluster.nodes) {
    await cloud.volume(name).limit(volume);
    Repeater.start(5000, () => dropCleanPages(cloud.volume(name).path));
  }
  const [leader = "", other = ""] = await cluster.byLeads();
  const repeatAt = (node: string, count: number, periodMs: number) => (send: (redis: Redis) => Promise<unknown>) =>
    Array.from({ length: count }, () => cluster.client(node)).map((redis) =>
      Repeater.start(periodMs, () => send(redis)),
    );
  return { cluster, cloud, leader, other, repeatAt };
}

const readCold = (redis: Redis) => redis.getBuffer(drawColdKey());
const writeCold = (redis: Redis) => redis.set(drawColdKey(), randomBytes(COLD_VALUE_BYTES));
const writeLarge = (redis: Redis) => redis.set(`large:${drawColdKey().slice(-2)}`, randomBytes(64 * 1024));

test.each<[string, string, string, Partial<TableSpec>]>([
  ["synchronous", "everysec", "heavy", {}],
  ["synchronous", "everysec", "light", {}],
  ["asynchronous", "everysec", "heavy", ASYNCHRONOUS],
  ["asynchronous", "everysec", "light", ASYNCHRONOUS],
  ["asynchronous", "always", "light", ASYNCHRONOUS],
  ["asynchronous", "no", "heavy", ASYNCHRONOUS],
  ["consistent", "everysec", "light", { consistency: "Consistent" }],
  ["consistent", "no", "heavy", { consistency: "Consistent" }],
])("a finding names a degraded volume, and its slots move: %s, fsync %s, %s load", async (_, fsync, load, table) => {
  const { cluster, cloud, leader, other, repeatAt } = await startCold(table, { volume: "gp3", fsync });
  await cluster.at(leader, (redis) => redis.set("cached", 1));
  // A disk is reported as slow only if it, or a peer's disk, has reached twice the throughput before.
  // dd sets that record cheaply.
  const file = `of=${cloud.volume(leader).path}/best-minute`;
  await runTool(["dd", "if=/dev/zero", file, "bs=32k", "count=12000", "oflag=direct"]);
  if (load === "heavy") {
    repeatAt(leader, 16, 30)(readCold);
    repeatAt(leader, 1, 30)(writeLarge);
  }
  for (const send of [readCold, writeCold]) repeatAt(other, 1, 100)(send);
  const [cached] = repeatAt(other, 1, 50)((redis) => redis.get("cached"));
  await cloud.volume(leader).limit("degraded");
  const fromMs = clock.monotonicMs();
  const timeUntil = (isDone: () => Promise<unknown>) =>
    waitFor(isDone, { timeoutMs: MOVED_MS }).then(
      () => Math.round(clock.monotonicMs() - fromMs),
      () => Infinity,
    );
  const find = async () =>
    (await cluster.ask((client) => client.status())).findings?.find(({ reason }) => reason === "DiskSlow");
  const [foundMs, movedMs] = await Promise.all([
    timeUntil(find),
    timeUntil(async () => (await cluster.leadsOf(leader)) === 0),
  ]);
  const finding = await find();
  printFigures({
    foundMs,
    movedMs,
    cachedReadGapMs: cached?.takeLongestGapMs(),
    title: finding?.title,
    figures: finding?.figures,
  });
  expect(movedMs).toBeLessThan(MOVED_MS);
  expect(finding?.nodes).toEqual([leader]);
});

test("no leader changes while clients saturate healthy disks for ten minutes", async () => {
  // The volume's limits are low, so that the clients can saturate it with little CPU.
  const volume = { iops: 100, megabytesPerSecond: 3, latencyMs: 2 };
  const { cluster, leader, repeatAt } = await startCold({}, { volume, fsync: "everysec" });
  // Add a Spread table, so that every node leads slots that it could lose.
  await cluster.putTable("spread", { slots: 4, replicas: 3 });
  await cluster.whenReady();
  await cluster.at(leader, (redis) => redis.set("cached", 1));
  const [cached] = repeatAt(leader, 1, 50)((redis) => redis.get("cached"));
  const readTerms = async () => {
    const { assignments } = await cluster.ask((client) => client.topology());
    return [...assignments.values()].flat().map(({ term, leader }) => [term, leader]);
  };
  const readMany = (redis: Redis) => Promise.all(Array.from({ length: 20 }, () => readCold(redis)));
  const readLocally = (redis: Redis) => redis.readonly().then(() => readMany(redis));
  const phases = {
    "reads at the leader alone": () => repeatAt(leader, 32, 1)(readCold),
    "bursts of reads at the leader alone": () => repeatAt(leader, 8, 4000)(readMany),
    "cold writes": () => repeatAt(leader, 32, 1)(writeCold),
    "reads at all nodes beside a few writes": () => [
      ...cluster.nodes.flatMap(({ name }) => repeatAt(name, 16, 1)(readLocally)),
      ...repeatAt(leader, 1, 500)(writeCold),
    ],
    "large writes and reads": () => [...repeatAt(leader, 2, 25)(writeLarge), ...repeatAt(leader, 16, 1)(readCold)],
  };
  // Wait for leader balancing, which starts 10 s after the restart, before recording the terms.
  await delay(clock, 15_000);
  const terms = await readTerms();
  const saturated = new Set<string>();
  for (const [phase, start] of Object.entries(phases)) {
    const clients = start();
    await delay(clock, PHASE_MS);
    const nodes = await cluster.ask((client) => client.nodes());
    for (const one of clients) one.stop();
    for (const { name, load } of nodes) if (load?.diskLoad?.isSaturated) saturated.add(name);
    const disks = nodes.map(({ name, load }) => ({ name, ...load?.diskLoad, best: undefined, ...load?.diskSpeed }));
    printFigures({ phase, leader, cachedReadGapMs: cached?.takeLongestGapMs(), disks });
    expect.soft(await readTerms(), phase).toEqual(terms);
    expect
      .soft(
        disks.filter(({ isSlow }) => isSlow),
        phase,
      )
      .toEqual([]);
  }
  expect(saturated.size).toBe(3);
});
