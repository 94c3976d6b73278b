/** Tests cache warming before hand-overs on real processes, for every kind of table. */

import { expect, onTestFinished, test } from "vitest";
import type { TableSpec } from "../../node/meta/api/manager-api.ts";
import { parseSamples } from "../support/metric-samples.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { PIKA, run } from "../support/processes/program.ts";

const NAMES = ["a", "b"];
const KEYS = Array.from({ length: 400 }, (_, i) => `key ${i}`);
const MISSES = "pika_node_cache_misses_total";
const ACCEPTED = 'pika_node_warming_records_total{result="accepted"}';

async function sum(cluster: ProcessCluster, series: string): Promise<number> {
  const texts = await Promise.all(cluster.nodes.map(async ({ httpUrl }) => (await fetch(`${httpUrl}/metrics`)).text()));
  return texts.reduce((total, text) => total + (parseSamples(text).get(series) ?? 0), 0);
}

/** Reads and checks all keys, and returns the number of cache misses that this caused. */
async function countMisses(cluster: ProcessCluster): Promise<number> {
  const before = await sum(cluster, MISSES);
  expect(await cluster.at("a", (redis) => Promise.all(KEYS.map((key) => redis.get(key))))).toEqual(KEYS);
  return (await sum(cluster, MISSES)) - before;
}

/** Starts a cluster in which only the leaders have cached the keys. */
async function startCluster(spec: Partial<TableSpec>, names: readonly string[]): Promise<ProcessCluster> {
  const cluster = new ProcessCluster();
  onTestFinished(() => cluster.remove());
  const startNodes = () => Promise.all(names.map((name) => cluster.startNode({ name })));
  await cluster.startManager();
  await startNodes();
  await cluster.create({ slots: 4, replicas: 2, ...spec });
  await cluster.at("a", async (redis) => {
    await Promise.all(KEYS.map((key) => redis.set(key, key)));
    await redis.wait(names.length - 1, 60_000);
  });
  await cluster.end("SIGTERM");
  await cluster.startManager();
  await startNodes();
  await cluster.whenReady();
  expect(await countMisses(cluster)).toBeGreaterThan(0);
  return cluster;
}

test.each<[string, Partial<TableSpec>, string[]]>([
  ["a default", {}, NAMES],
  ["a consistent", { consistency: "Consistent", replicas: 3 }, [...NAMES, "c"]],
  ["a Range", { slots: 2, splitKeys: ["key 2"] }, NAMES],
  ["a Together", { leaders: "Together", minInSyncReplicas: 1 }, NAMES],
])("after pika handover, %s table serves its hot keys from the cache", { timeout: 120_000 }, async (_, spec, names) => {
  const cluster = await startCluster(spec, names);
  const [leader = ""] = await cluster.byLeads();
  expect(await run(PIKA, ["handover", leader, ...cluster.managerFlags])).toMatchObject({ code: 0, stderr: "" });
  expect(await cluster.leadsOf(leader)).toBe(0);
  expect(await sum(cluster, ACCEPTED)).toBeGreaterThan(0);
  expect(await countMisses(cluster)).toBe(0);
});
