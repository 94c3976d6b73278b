/** Tests cache warming before hand-overs on real processes, for every kind of table and in clusters with 0.6.0 processes. */

import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import type { TableSpec } from "../../node/meta/api/manager-api.ts";
import { hasCommit, ProgramCopy } from "../releases/program-copy.ts";
import { parseSamples } from "../support/metric-samples.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { PIKA, run } from "../support/processes/program.ts";

const COLD_RELEASE = "f98ead51";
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
async function startCluster(spec: Partial<TableSpec>, programs: Record<string, string>): Promise<ProcessCluster> {
  const cluster = new ProcessCluster();
  onTestFinished(() => cluster.remove());
  const startNodes = () =>
    Promise.all(Object.entries(programs).map(([name, program]) => cluster.startNode({ name, program })));
  await cluster.startManager();
  await startNodes();
  await cluster.create({ slots: 4, replicas: 2, ...spec });
  await cluster.at("a", async (redis) => {
    await Promise.all(KEYS.map((key) => redis.set(key, key)));
    await redis.wait(Object.keys(programs).length - 1, 60_000);
  });
  await cluster.end("SIGTERM");
  await cluster.startManager();
  await startNodes();
  await cluster.whenReady();
  expect(await countMisses(cluster)).toBeGreaterThan(0);
  return cluster;
}

async function handOver(cluster: ProcessCluster, program: string, ...args: string[]): Promise<void> {
  expect(await run(program, ["handover", ...args, ...cluster.managerFlags])).toMatchObject({ code: 0, stderr: "" });
}

async function expectWarmHandOver(cluster: ProcessCluster, program: string): Promise<void> {
  const [leader = ""] = await cluster.byLeads();
  await handOver(cluster, program, leader);
  expect(await cluster.leadsOf(leader)).toBe(0);
  expect(await sum(cluster, ACCEPTED)).toBeGreaterThan(0);
  expect(await countMisses(cluster)).toBe(0);
}

const today = (names: readonly string[]) => Object.fromEntries(names.map((name) => [name, PIKA]));

test.each<[string, Partial<TableSpec>, string[]]>([
  ["a consistent", { consistency: "Consistent", replicas: 3 }, [...NAMES, "c"]],
  ["a Range", { slots: 2, splitKeys: ["key 2"] }, NAMES],
  ["a Together", { leaders: "Together", minInSyncReplicas: 1 }, NAMES],
])("after pika handover, %s table serves its hot keys from the cache", { timeout: 120_000 }, async (_, spec, names) => {
  await expectWarmHandOver(await startCluster(spec, today(names)), PIKA);
});

describe.runIf(hasCommit(COLD_RELEASE, "hand-overs beside 0.6.0"))("beside 0.6.0", { timeout: 120_000 }, () => {
  let copy: ProgramCopy;
  beforeAll(async () => {
    copy = new ProgramCopy(COLD_RELEASE);
    await copy.bundle();
  });
  afterAll(() => copy?.remove());

  test("its pika handover waits for the warming, and exits with 0", async () => {
    await expectWarmHandOver(await startCluster({}, today(NAMES)), copy.program);
  });

  test("its node hands over and takes over cold", async () => {
    const cluster = await startCluster({}, { a: PIKA, b: copy.program });
    for (const name of NAMES) {
      await handOver(cluster, PIKA, name);
      expect(await cluster.leadsOf(name)).toBe(0);
      await countMisses(cluster);
      await handOver(cluster, PIKA, name, "--undo");
    }
    expect(await sum(cluster, ACCEPTED)).toBe(0);
  });
});
