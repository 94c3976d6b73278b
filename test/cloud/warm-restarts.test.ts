/**
 * Tests a rolling restart of three nodes with 640 MiB each on gp3, under pipelined GETs of hot keys that fill half of one cache.
 * A restarted node loses its page cache. Clients connect to any ready node, as through a Service, so most commands are forwarded.
 * The links have no added delay, because simulating it for this much traffic would take CPU from the nodes.
 */

import { afterAll, expect, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { STEADY_MS } from "../../operator/manager/failover/core/leader-spread.ts";
import { Repeater } from "../support/cloud/disk-load.ts";
import { handOver, listWarmingLines, makeDisksCold, SavedFills } from "../support/cloud/hot-cluster.ts";
import { HotLoad, readAll } from "../support/cloud/hot-load.ts";
import { HotSet } from "../support/cloud/hot-set.ts";
import { DEFAULT_FAILOVER, printFigures } from "../support/cloud/scenario.ts";
import type { ProcessCluster } from "../support/processes/process-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

const RATE = 30_000;
const LEAST_SHARE = 0.7;
const WINDOW_MS = 5000;
const SAMPLE_MS = 100;
const SLOTS = 16;
const TIMEOUT_MS = 1_800_000;
/** A node of 640Mi has a cache of 256 MiB. */
const HOT_SET = { type: "string", valueBytes: 1000, cacheMib: 256 } as const;

const clock = new SystemClock({ keepsAlive: true });
const fills = new SavedFills();
afterAll(() => fills.remove());

interface Sample {
  readonly atMs: number;
  readonly readCount: number;
}

test.each([
  { leaders: "Together", how: "a hand-over first" },
  { leaders: "Spread", how: "a hand-over first" },
  { leaders: "Together", how: "SIGTERM alone" },
  { leaders: "Spread", how: "SIGTERM alone" },
] as const)("a rolling restart of $leaders with $how", { timeout: TIMEOUT_MS }, async ({ leaders, how }) => {
  const hotSet = new HotSet(HOT_SET);
  const scenario = await fills.start(
    { hotSet, dataFactor: 8, nodeCount: 3, table: { slots: SLOTS, replicas: 2, leaders }, spec: DEFAULT_FAILOVER },
    { memoryMib: 640 },
  );
  const { cluster, cloud } = scenario;
  const names = cluster.nodes.map(({ name }) => name);
  const hasBalance = async () => leaders === "Together" || (await isBalanced(cluster));
  await waitFor(hasBalance, { timeoutMs: 120_000, what: "balanced leaders" });
  for (const name of await cluster.byLeads()) await readAll(hotSet, cluster.member(name));
  await makeDisksCold(scenario);

  const ready = new Set(names);
  const listEndpoints = () => [...ready].map((name) => cluster.member(name));
  const load = HotLoad.start(hotSet, { listEndpoints, rate: RATE });
  await delay(clock, WINDOW_MS);
  const startMs = clock.monotonicMs();
  const samples: Sample[] = [];
  Repeater.start(SAMPLE_MS, async () =>
    samples.push({ atMs: clock.monotonicMs() - startMs, readCount: load.readCount }),
  );
  const events: string[] = [];
  const countDiskReads = () => names.reduce((sum, name) => sum + cloud.volume(name).counts.reads, 0);
  const firstDiskReads = countDiskReads();
  const note = (event: string) => {
    const seconds = ((clock.monotonicMs() - startMs) / 1000).toFixed(1);
    events.push(`${seconds} s, ${countDiskReads() - firstDiskReads} disk reads: ${event}`);
  };
  await delay(clock, 2 * WINDOW_MS);
  const steadyShare = findWorstWindow(samples).share;

  const warmings: string[] = [];
  for (const name of names) {
    note(`${name} leads ${await cluster.leadsOf(name)} slots`);
    if (how === "a hand-over first") await handOver(cluster, name);
    note("SIGTERM");
    ready.delete(name);
    expect(await cluster.member(name).process.stop("SIGTERM")).toBe(0);
    warmings.push(...listWarmingLines(cluster.member(name)));
    await cloud.volume(name).dropPageCache();
    note("start");
    await cluster.bringBack(name);
    ready.add(name);
  }
  note("all are ready");
  // Leader balancing gives slots back to a node STEADY_MS after its restart.
  await delay(clock, 1.5 * STEADY_MS);
  await waitFor(hasBalance, { timeoutMs: 180_000, what: "the leaders to return" });
  await cluster.whenReady();
  note("the leaders are balanced");
  await delay(clock, 2 * WINDOW_MS);

  const worst = findWorstWindow(samples);
  const diskReads = countDiskReads() - firstDiskReads;
  const seconds = samples.filter((_, at) => at % (1000 / SAMPLE_MS) === 0);
  const percents = seconds.slice(1).map((to, at) => Math.round(100 * shareBetween(seconds[at] as Sample, to)));
  await load.stop();
  printFigures({ worst, steadyShare, diskReads, keyCount: hotSet.keyCount, events, percents: percents.join(" ") });
  printFigures([...warmings, ...cluster.nodes.flatMap(listWarmingLines)]);
  expect(load.wrongReplies).toEqual([]);
  expect(names.map((name) => cloud.memory(name).oomKillCount)).toEqual([0, 0, 0]);
  expect(steadyShare, "the machine sustains the rate without a restart").toBeGreaterThan(0.9);
  // Assert the rate only after an explicit hand-over. With SIGTERM alone, warming stops at its deadline even if it is incomplete.
  if (how === "a hand-over first") expect(worst.share).toBeGreaterThanOrEqual(LEAST_SHARE);
});

async function isBalanced(cluster: ProcessCluster): Promise<boolean> {
  const nodes = await cluster.ask((client) => client.nodes());
  return nodes.every(({ leads }) => leads >= Math.floor(SLOTS / nodes.length));
}

function shareBetween(from: Sample, to: Sample): number {
  return (1000 * (to.readCount - from.readCount)) / (to.atMs - from.atMs) / RATE;
}

function findWorstWindow(samples: readonly Sample[]): { share: number; fromMs: number } {
  const windows = samples.flatMap((from) => {
    const to = samples.find(({ atMs }) => atMs >= from.atMs + WINDOW_MS);
    return to === undefined ? [] : [{ share: shareBetween(from, to), fromMs: Math.round(from.atMs) }];
  });
  return windows.reduce((worst, window) => (window.share < worst.share ? window : worst));
}
