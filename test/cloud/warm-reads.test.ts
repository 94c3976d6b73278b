/**
 * Checks cache warming by counting the disk reads in the 8 s after a hand-over on gp3.
 * The hot keys fill half of the cache, and clients connect to the nodes that are not the initial leader.
 * The variables `CACHE_MIB`, `VALUE_BYTES` (for strings) and `DATA_FACTOR` (data size / cache size) override the sizes.
 */

import { afterAll, expect, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { parsePositive } from "../bench/harness/flags.ts";
import {
  handOver,
  listWarmingLines,
  makeDisksCold,
  SavedFills,
  sumMetric,
  writeOtherKeys,
} from "../support/cloud/hot-cluster.ts";
import { HotLoad, readAll } from "../support/cloud/hot-load.ts";
import { HotSet } from "../support/cloud/hot-set.ts";
import { printFigures } from "../support/cloud/scenario.ts";
import type { ClusterMember } from "../support/processes/process-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

const CACHE_MIB = parsePositive("cache-mib", process.env.CACHE_MIB || "64");
const DATA_FACTOR = parsePositive("data-factor", process.env.DATA_FACTOR || "8");
const STRINGS = {
  type: "string",
  valueBytes: parsePositive("value-bytes", process.env.VALUE_BYTES || "1000"),
} as const;
const HASHES = { type: "hash", valueBytes: 5000 } as const;
const ASYNCHRONOUS = { slots: 16, replicas: 2, leaders: "Together", replication: "Asynchronous" } as const;
const CONSISTENT = { slots: 16, replicas: 3, leaders: "Together", consistency: "Consistent" } as const;
const BEFORE_MS = 3000;
const AFTER_MS = 8000;
const TIMEOUT_MS = 1_800_000;
/**
 * The limit on disk reads per hot key. The limit per read command is not enough by itself: an unwarmed node could load the small
 * hot set from disk, and then serve so many cached reads that it still passes.
 */
const MOST_DISK_READS_PER_KEY = 0.25;

const clock = new SystemClock({ keepsAlive: true });
const fills = new SavedFills();
afterAll(() => fills.remove());

interface Case {
  readonly name: string;
  /** The maximum number of disk reads per read command. */
  readonly limit: number;
  readonly shape?: typeof HASHES;
  readonly table?: typeof CONSISTENT;
  /** Whether the followers' caches start empty. By default, they are full of other keys. */
  readonly isEmpty?: boolean;
  readonly isStopped?: boolean;
  readonly writeShare?: number;
  /** Whether another client writes new keys at full speed until the leader changes, which keeps the slots flushing. */
  readonly isFlooded?: boolean;
}

const CASES: readonly Case[] = [
  { name: "pika handover to an empty cache", limit: 0.05, isEmpty: true },
  { name: "pika handover to a full cache", limit: 0.05 },
  { name: "SIGTERM", limit: 0.05, isStopped: true },
  { name: "a tenth of writes", limit: 0.1, writeShare: 0.1 },
  { name: "heavy writes", limit: 0.1, writeShare: 0.1, isFlooded: true },
  { name: "hashes of 5 kB", limit: 0.1, shape: HASHES },
  { name: "hashes with a tenth of writes", limit: 0.1, shape: HASHES, writeShare: 0.1 },
  { name: "a consistent table", limit: 0.05, table: CONSISTENT },
];

test.each(CASES)("$name: a read takes at most $limit disk reads", { timeout: TIMEOUT_MS }, async (given) => {
  const { limit, shape = STRINGS, table = ASYNCHRONOUS, isEmpty, isStopped, writeShare = 0, isFlooded } = given;
  const hotSet = new HotSet({ ...shape, cacheMib: CACHE_MIB });
  const scenario = await fills.start(
    { hotSet, dataFactor: DATA_FACTOR, nodeCount: table.replicas, table },
    { nodeFlags: ["--cache-bytes", `${CACHE_MIB}Mi`], link: { delayMs: 1 } },
  );
  const { cluster } = scenario;
  const leader = cluster.member((await cluster.byLeads())[0] ?? "");
  const followers = cluster.nodes.filter((node) => node !== leader);
  if (!isEmpty) await fillCaches(leader, followers);
  for (let pass = 0; pass < 3; pass++) await readAll(hotSet, leader);
  await makeDisksCold(scenario);

  let hasMoved = false;
  const load = HotLoad.start(hotSet, { listEndpoints: () => followers, writeShare });
  const flood = isFlooded && writeOtherKeys(leader, () => !hasMoved);
  await delay(clock, BEFORE_MS);
  const rateBefore = Math.round((1000 * load.readCount) / BEFORE_MS);
  const countDiskReads = () => followers.reduce((sum, { name }) => sum + scenario.cloud.volume(name).counts.reads, 0);

  const startMs = clock.monotonicMs();
  const ended = isStopped ? cluster.end("SIGTERM", [leader.name]) : handOver(cluster, leader.name);
  // Count disk reads from the last poll before the leader changes, and commands from the first poll after it.
  // Both err on the strict side.
  let firstDiskReads = countDiskReads();
  const isMoved = async () => {
    const diskReads = countDiskReads();
    if ((await cluster.leadsOf(leader.name)) < table.slots) return true;
    firstDiskReads = diskReads;
    return false;
  };
  await waitFor(isMoved, { timeoutMs: 90_000, what: "a new leader" });
  hasMoved = true;
  const [movedMs, firstReads] = [Math.round(clock.monotonicMs() - startMs), load.readCount];
  await delay(clock, AFTER_MS);
  const [diskReads, reads] = [countDiskReads() - firstDiskReads, load.readCount - firstReads];
  await Promise.all([load.stop(), flood, ended]);

  const records = await sumMetric(cluster.nodes, "pika_node_warming_records_total");
  const [diskReadsPerRead, rateAfter] = [diskReads / reads, Math.round((1000 * reads) / AFTER_MS)];
  const { keyCount } = hotSet;
  printFigures({ diskReadsPerRead, diskReads, keyCount, rateBefore, rateAfter, movedMs, records });
  printFigures(listWarmingLines(leader));
  expect([load.wrongReplies, load.closedCount]).toEqual([[], 0]);
  expect.soft(diskReadsPerRead).toBeLessThanOrEqual(limit);
  // Skip this check after a write flood, because the compactions that follow it also read from disk.
  if (!isFlooded) expect.soft(diskReads / keyCount).toBeLessThanOrEqual(MOST_DISK_READS_PER_KEY);
  for (const { name } of followers) await scenario.cloud.volume(name).limit("unlimited");
  await readAll(hotSet, cluster.member((await cluster.byLeads())[0] ?? ""));
});

async function fillCaches(leader: ClusterMember, followers: readonly ClusterMember[]): Promise<void> {
  await writeOtherKeys(leader, (writtenBytes) => writtenBytes < 1.25 * CACHE_MIB * 2 ** 20);
  for (const node of followers) {
    const hasEvicted = async () => ((await sumMetric([node], "pika_node_cache_evictions_total")).all ?? 0) > 0;
    await waitFor(hasEvicted, { what: `a full cache on ${node.name}` });
  }
}
