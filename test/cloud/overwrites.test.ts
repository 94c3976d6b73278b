/** Tests that a default table overwrites and deletes uncached sessions without reading, on a leader and a follower with gp3. */

import { join } from "node:path";
import { expect, test } from "vitest";
import { buildLoad, type LoadFlags, sendLoad } from "../bench/beyond-memory/load.ts";
import { FILL_SECONDS } from "../bench/shapes/shapes.ts";
import { Repeater, SMALL_CACHE } from "../support/cloud/disk-load.ts";
import { readMetric } from "../support/cloud/node-figures.ts";
import { dropCleanPages } from "../support/cloud/page-cache.ts";
import { printFigures, scaled, startInCloud } from "../support/cloud/scenario.ts";
import { waitFor } from "../support/wait-for.ts";

const MACHINES = { volume: "unlimited", nodeCount: 2, memoryMib: 384, nodeFlags: SMALL_CACHE } as const;
const KEY_COUNT = scaled(300_000);
const SESSIONS: LoadFlags = { load: "sessions:fill", keys: KEY_COUNT, bytes: 500, seconds: FILL_SECONDS };
const DROP_MS = 1000;
const MOST_READS = 0.05;

test("with stubs, SETEX and DEL read no disk on either replica, and the counts stay exact", async () => {
  const { cluster, cloud } = await startInCloud(MACHINES);
  await cluster.create({ slots: 16, replicas: 2, leaders: "Together" });
  const names = await cluster.byLeads();
  const [leader = "", follower = ""] = names;
  buildLoad(cluster.directory);

  /** Runs a load until the follower has applied it, and returns each node's disk reads for a command. */
  const measure = async (flags: LoadFlags) => {
    const readsBefore = names.map((name) => cloud.volume(name).counts.reads);
    // This small data set would fit in the page cache, and reading an old record would then not count as a disk read.
    const dropper = Repeater.start(DROP_MS, async () => {
      for (const name of names) await dropCleanPages(join(cluster.dataOf(name), "database"));
    });
    const { commandCount, seconds } = await sendLoad(
      { ...cluster.member(leader), directory: cluster.directory },
      flags,
    );
    const readBacklog = () => readMetric(cluster.member(follower), "pika_node_replay_backlog_entries");
    await waitFor(async () => (await readBacklog()) === 0, { timeoutMs: 300_000 });
    dropper.stop();
    const reads = names.map((name, i) => (cloud.volume(name).counts.reads - (readsBefore[i] ?? 0)) / commandCount);
    printFigures({ load: flags.load, rate: commandCount / seconds, reads });
    return reads;
  };

  await measure(SESSIONS);
  for (const name of names) await cloud.volume(name).limit("gp3");
  const gets = await measure({ ...SESSIONS, load: "sessions:read", seconds: 3 });
  expect.soft(gets[0], "GET, which shows that the records are cold").toBeGreaterThan(0.4);
  // The nodes make their stubs during this first pass.
  await measure(SESSIONS);
  const overwrites = await measure({ ...SESSIONS, load: "sessions:write", seconds: 20 });
  expect.soft(Math.max(...overwrites), "the reads for a SETEX").toBeLessThanOrEqual(MOST_READS);
  const redis = cluster.client(leader);
  expect(await redis.dbsize()).toBe(KEY_COUNT);
  const deletions = await measure({ ...SESSIONS, load: "delete" });
  expect.soft(Math.max(...deletions), "the reads for a DEL").toBeLessThanOrEqual(MOST_READS);
  expect([await redis.dbsize(), await cluster.leadsOf(follower)]).toEqual([0, 0]);
  for (const name of names) expect(await readMetric(cluster.member(name), "pika_node_stub_mismatches_total")).toBe(0);
});
