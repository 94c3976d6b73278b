/**
 * Checks that other clients are still served promptly while one table saturates a slow volume with uncached reads, and that the
 * cluster status names that table.
 */

import { randomBytes, randomInt } from "node:crypto";
import { expect, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { printFigures, startInCloud } from "../support/cloud/scenario.ts";
import { eventually } from "../support/wait-for.ts";

const clock = new SystemClock({ keepsAlive: true });
const NODE = "node-0";
const KEY_COUNTS = { bulk: 100_000, shop: 10_000 };
const TABLE = { slots: 4, replicas: 1, leaders: "Together" } as const;
const MEASURE_MS = 10_000;

test("cold reads stay prompt beside 20 pipelines, and the status blames their table", {
  timeout: 400_000,
}, async () => {
  const nodeFlags = ["--cache-bytes", String(16 * 2 ** 20)];
  const { cluster, cloud } = await startInCloud({ nodeCount: 1, volume: "unlimited", nodeFlags });
  const volume = cloud.volume(NODE);
  await cluster.create(TABLE);
  await cluster.putTable("bulk", { ...TABLE, priority: "Low" });
  await cluster.putTable("shop", { ...TABLE, priority: "High" });
  await cluster.whenReady();
  const clientOf = (username: string) => cluster.client(NODE, { username, password: "any" });
  for (const [table, count] of Object.entries(KEY_COUNTS)) {
    const redis = clientOf(table);
    for (let at = 0; at < count; at += 500) {
      await redis.mset(new Map(Array.from({ length: 500 }, (_, i) => [`key-${at + i}`, randomBytes(1000)])));
    }
    redis.disconnect();
  }
  await cluster.end("SIGTERM", [NODE]);
  await cluster.bringBack(NODE);
  await cluster.whenReady();
  await volume.dropPageCache();
  await volume.limit("small");

  const measure = async (table: keyof typeof KEY_COUNTS) => {
    const redis = clientOf(table);
    const waitsMs: number[] = [];
    for (const endMs = clock.monotonicMs() + MEASURE_MS; clock.monotonicMs() < endMs; await delay(clock, 50)) {
      const startMs = clock.monotonicMs();
      expect(await redis.getBuffer(`key-${randomInt(KEY_COUNTS[table])}`)).toHaveLength(1000);
      waitsMs.push(Math.round(clock.monotonicMs() - startMs));
    }
    waitsMs.sort((a, b) => a - b);
    return { medianMs: waitsMs[waitsMs.length >> 1], longestMs: waitsMs.at(-1) };
  };
  const alone = await measure("shop");

  let isLoading = true;
  const repeat = async (work: () => Promise<unknown>) => {
    while (isLoading) await work();
  };
  const getMany = () => Array.from({ length: 50 }, () => ["getBuffer", `key-${randomInt(KEY_COUNTS.bulk)}`]);
  const load = Promise.all([
    ...Array.from({ length: 20 }, () => clientOf("bulk")).map((redis) =>
      repeat(() => redis.pipeline(getMany()).exec()),
    ),
    repeat(() => delay(clock, 5000).then(() => volume.dropPageCache())),
  ]);
  try {
    const high = await measure("shop");
    for (const table of ["bulk", "shop"]) await cluster.putTable(table, TABLE);
    const [equal, sameTable] = [await measure("shop"), await measure("bulk")];
    printFigures({ alone, high, equal, sameTable });
    for (const { medianMs } of [high, equal, sameTable]) expect(medianMs).toBeLessThan(200);

    const readFindings = async () => (await cluster.ask((client) => client.status())).findings ?? [];
    const findings = await eventually(
      readFindings,
      (all) => all.some(({ reason }) => reason === "DiskSaturated"),
      90_000,
    );
    const ofLoad = findings.filter(({ reason }) => /Saturated|Overloaded|ThreadNearlyFull/.test(reason));
    const metrics = await (await fetch(`${cluster.member(NODE).httpUrl}/metrics`)).text();
    const total = (name: string) => Number(new RegExp(`^pika_node_${name}_total (.*)`, "m").exec(metrics)?.[1]);
    const hitShare = total("cache_hits") / (total("cache_hits") + total("cache_misses"));
    printFigures({ ofLoad, hitShare, diskReads: total("disk_reads"), ...volume.counts });
    expect(ofLoad).toMatchObject([{ reason: "DiskSaturated", nodes: [NODE], tables: ["bulk"] }]);
    expect(total("disk_reads")).toBeGreaterThan(10_000);
    expect(hitShare).toBeLessThan(0.3);
    const status = cluster.start([["status"], cluster.managerFlags]);
    await status.ended();
    expect(status.output.replace(/\s+/g, " ")).toContain("most reads come from the commands of table bulk");
  } finally {
    isLoading = false;
    await load;
  }
});

test("a thread that waits for its syncs reports no CPU load to the manager", { timeout: 400_000 }, async () => {
  const { cluster, cloud } = await startInCloud({ nodeCount: 1, volume: "unlimited" });
  // Only an asynchronous table's syncs block the command thread.
  await cluster.create({ ...TABLE, replication: "Asynchronous" });
  await cluster.client(NODE).config("SET", "appendfsync", "always");
  await cloud.volume(NODE).limit("small");
  const readThread = async () => (await cluster.ask((client) => client.nodes()))[0]?.load?.thread;
  const endMs = clock.monotonicMs() + 150_000;
  const writers = Array.from({ length: 8 }, async (_, index) => {
    // Each writer pauses for a different time.
    // Otherwise all would share one fsync and then pause together, leaving the thread idle.
    for (const writer = cluster.client(NODE); clock.monotonicMs() < endMs; await delay(clock, 2 * index))
      await writer.incr("counter");
  });
  await Promise.all(writers);
  const [thread, { findings = [] }] = [await readThread(), await cluster.ask((client) => client.status())];
  const reasons = findings.map(({ reason }) => reason);
  printFigures({ thread, reasons });
  expect(thread?.busyPercent).toBeLessThan(20);
  expect(thread?.led?.percent).toBeLessThan(20);
  expect(reasons.filter((reason) => /Saturated|Overloaded|ThreadNearlyFull/.test(reason))).toEqual(["DiskSaturated"]);
});
