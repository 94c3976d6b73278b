/** Tests expiry on a leader and a follower on gp3, with keys that expire faster than the volumes could read them back. */

import { cpus } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { buildLoad } from "../bench/beyond-memory/load.ts";
import { type ChurnSample, findSteadySeconds, sendChurn, summarizeSteady } from "../bench/shapes/churn.ts";
import { LEVEL_GROWTH, measureDatabaseBytes } from "../support/cloud/disk-use.ts";
import { parseInfoNumber, readMetric } from "../support/cloud/node-figures.ts";
import { printFigures, scaled, startInCloud } from "../support/cloud/scenario.ts";

/** With this load, the unexpired keys take 130 MB on disk, which is several times the size of the page cache. */
const LOAD = { seconds: scaled(420), ttl: scaled(120), rate: 3500, gets: 350 };
const MEMORY_MIB = 256;
/** On a busier machine, the figures show its lack of CPU, and not the nodes' use of their disks. */
const MOST_BUSY_SHARE = 0.8;

/** Returns two counters, summed over the cores: the elapsed time, and the time in which a core was busy. */
function measureCores(): { readonly totalMs: number; readonly busyMs: number } {
  const times = cpus().map((cpu) => cpu.times);
  const busyMs = times.reduce((sum, { user, nice, sys, irq }) => sum + user + nice + sys + irq, 0);
  return { busyMs, totalMs: performance.now() * times.length };
}

test("expiry keeps up with new sessions on the leader and on the follower", async () => {
  const { cluster, cloud } = await startInCloud({ volume: "gp3", nodeCount: 2, memoryMib: MEMORY_MIB });
  await cluster.create({ slots: 16, replicas: 2, leaders: "Together", replication: "Asynchronous" });
  const [leader = "", follower = ""] = await cluster.byLeads();
  const nodes = Object.entries({ leader, follower }).map(([role, name]) => ({
    role,
    name,
    redis: cluster.client(name),
    samples: [] as ChurnSample[],
  }));
  buildLoad(cluster.directory);

  let steadyFrom = measureCores();
  for await (const progress of sendChurn({ ...cluster.member(leader), directory: cluster.directory }, LOAD)) {
    if (progress.seconds < findSteadySeconds(LOAD.ttl)) steadyFrom = measureCores();
    for (const { name, redis, samples } of nodes) {
      // Use `expired_keys`, which counts this node's own removals. DBSIZE would return the leader's key count on every node.
      const storedCount = progress.writtenCount - parseInfoNumber(await redis.info("stats"), "expired_keys");
      const databaseBytes = measureDatabaseBytes(join(cluster.dataOf(name), "database"));
      samples.push({ ...progress, storedCount, databaseBytes, diskReads: cloud.volume(name).counts.reads });
    }
  }

  const end = measureCores();
  const busyShare = (end.busyMs - steadyFrom.busyMs) / (end.totalMs - steadyFrom.totalMs);
  const backlogSeconds = await readMetric(cluster.member(follower), "pika_node_replay_backlog_seconds");
  printFigures({ backlogSeconds, busyShare });
  expect
    .soft(busyShare, "the machine is saturated, so the other figures prove nothing: stop its other work")
    .toBeLessThanOrEqual(MOST_BUSY_SHARE);
  for (const { role, name, samples } of nodes) {
    const summary = summarizeSteady(samples, LOAD.ttl);
    const readStubs = (metric: string) => readMetric(cluster.member(name), `pika_node_stub_${metric}`);
    printFigures({ role, ...summary, stubCoverage: await readStubs("coverage_ratio") });
    expect.soft(await readStubs("mismatches_total"), `the ${role}'s wrong stubs`).toBe(0);
    expect.soft(summary.writeRate, "the rate of new keys").toBeGreaterThan(0.95 * LOAD.rate);
    expect.soft(summary.worstRatio, `the ${role}'s keys against the live keys`).toBeLessThanOrEqual(1.25);
    expect.soft(summary.growth, `the growth of the ${role}'s database`).toBeLessThanOrEqual(LEVEL_GROWTH);
    expect.soft(summary.netReadsPerExpired, `the ${role}'s reads for an expired key`).toBeLessThanOrEqual(0.1);
    expect.soft(cloud.memory(name).oomKillCount).toBe(0);
  }
  expect(await cluster.leadsOf(follower)).toBe(0);
});
