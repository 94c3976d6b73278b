/** Tests expiry on a leader and a follower on gp3, with keys that expire faster than the volumes could read them back. */

import { join } from "node:path";
import { expect, test } from "vitest";
import { buildLoad } from "../bench/beyond-memory/load.ts";
import { type ChurnSample, sendChurn, summarizeSteady } from "../bench/shapes/churn.ts";
import { LEVEL_GROWTH, measureDatabaseBytes } from "../support/cloud/disk-use.ts";
import { parseInfoNumber, readMetric } from "../support/cloud/node-figures.ts";
import { printFigures, scaled, startInCloud } from "../support/cloud/scenario.ts";

/** With this load, the unexpired keys take 180 MB on disk, which is several times the size of the page cache. */
const LOAD = { seconds: scaled(420), ttl: scaled(120), rate: 5000, gets: 500 };
const MEMORY_MIB = 256;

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

  for await (const progress of sendChurn({ ...cluster.member(leader), directory: cluster.directory }, LOAD)) {
    for (const { name, redis, samples } of nodes) {
      // Use `expired_keys`, which counts this node's own removals. DBSIZE would return the leader's key count on every node.
      const storedCount = progress.writtenCount - parseInfoNumber(await redis.info("stats"), "expired_keys");
      const databaseBytes = measureDatabaseBytes(join(cluster.dataOf(name), "database"));
      samples.push({ ...progress, storedCount, databaseBytes, diskReads: cloud.volume(name).counts.reads });
    }
  }

  const backlogSeconds = await readMetric(cluster.member(follower), "pika_node_replay_backlog_seconds");
  printFigures({ backlogSeconds });
  for (const { role, name, samples } of nodes) {
    const summary = summarizeSteady(samples, LOAD.ttl);
    printFigures({ role, ...summary });
    expect.soft(summary.writeRate, "the rate of new keys").toBeGreaterThan(0.95 * LOAD.rate);
    expect.soft(summary.worstRatio, `the ${role}'s keys against the live keys`).toBeLessThanOrEqual(1.5);
    expect.soft(summary.growth, `the growth of the ${role}'s database`).toBeLessThanOrEqual(LEVEL_GROWTH);
    expect.soft(summary.netReadsPerExpired, `the ${role}'s reads for an expired key`).toBeLessThanOrEqual(0.3);
    expect.soft(cloud.memory(name).oomKillCount).toBe(0);
  }
  expect(await cluster.leadsOf(follower)).toBe(0);
});
