/**
 * Checks that replica copies, base backups and `pika verify` need few gp3 operations to read uncached values from blob files.
 * The environment variable `MEGABYTES` sets the data size.
 */

import { randomBytes, randomInt } from "node:crypto";
import type { Redis } from "ioredis";
import { expect, test } from "vitest";
import { parsePositive } from "../bench/harness/flags.ts";
import { printFigures, startInCloud } from "../support/cloud/scenario.ts";
import { waitFor } from "../support/wait-for.ts";

const DATA_BYTES = 1e6 * parsePositive("megabytes", process.env.MEGABYTES || "200");
const VALUE_BYTES = 4000;
const VALUE_COUNT = DATA_BYTES / VALUE_BYTES;
const PIPELINE = 250;
const TIMEOUT_MS = 900_000;
const TABLE = { slots: 16, leaders: "Together" } as const;

const set = (redis: Redis, at: number) => redis.set(`key:${at}`, randomBytes(VALUE_BYTES));
const overwrite = (redis: Redis) => set(redis, randomInt(VALUE_COUNT));
const elements = () => Array.from({ length: 10 }, () => randomBytes(VALUE_BYTES / 10));
const push = (redis: Redis, at: number) => redis.rpush(`list:${at % 16}`, ...elements());
const unshift = (redis: Redis, at: number) => redis.lpush(`list:${at % 16}`, ...elements());
const addFields = (redis: Redis, at: number) =>
  redis.hset(`hash:${Math.floor((16 * at) / VALUE_COUNT)}`, ...elements().flatMap((value) => [randomBytes(8), value]));

test.each([
  { name: "strings written in bulk", passes: [set] },
  { name: "strings overwritten at random", passes: [set, overwrite] },
  { name: "large lists", passes: [push] },
  { name: "large lists that grew at their heads", passes: [unshift] },
  { name: "large hashes", passes: [addFields] },
])("$name take at most 0.25 disk reads for 4 kB", { timeout: TIMEOUT_MS }, async ({ passes }) => {
  const { cluster, cloud } = await startInCloud({ nodeCount: 2, volume: "unlimited", memoryMib: 640 });
  await cluster.create({ ...TABLE, replicas: 1 });
  const [leader = ""] = await cluster.byLeads();
  const redis = cluster.client(leader);
  for (const write of passes) {
    for (let from = 0; from < VALUE_COUNT; from += PIPELINE)
      await Promise.all(Array.from({ length: PIPELINE }, (_, at) => write(redis, from + at)));
  }
  await redis.save();
  for (const { name } of cluster.nodes) await cloud.volume(name).limit("gp3");
  const volume = cloud.volume(leader);

  const measure = async (work: string, run: () => Promise<unknown>) => {
    for (const { name } of cluster.nodes) await cloud.volume(name).dropPageCache();
    const before = volume.counts;
    const readShare = () => (volume.counts.readBytes - before.readBytes) / DATA_BYTES;
    // Start timing at the first disk reads, to exclude the startup time of a process.
    const started = waitFor(() => readShare() > 0.01, { timeoutMs: TIMEOUT_MS }).then(() => performance.now());
    const [startMs] = await Promise.all([started, run()]);
    const megabytesPerSecond = Math.round(DATA_BYTES / 100 / (performance.now() - startMs)) / 10;
    const readsPerValue = (volume.counts.reads - before.reads) / VALUE_COUNT;
    printFigures({ work, readsPerValue, readShare: readShare(), megabytesPerSecond });
    expect.soft(readShare(), `${work} has read cold data`).toBeGreaterThan(0.7);
    expect.soft(readsPerValue, work).toBeLessThanOrEqual(0.25);
  };

  await measure("a new replica", async () => {
    await cluster.putTable("default", { ...TABLE, replicas: 2 });
    const isCopied = async () => {
      // Wait until no replica is a learner, because `pika verify` skips learners.
      // Their promotion lags slightly behind the status.
      const { assignments } = await cluster.ask((client) => client.topology());
      const slots = [...assignments.values()].flat();
      return slots.every(({ replicas }) => replicas.filter(({ isLearner }) => !isLearner).length === 2);
    };
    await waitFor(isCopied, { timeoutMs: TIMEOUT_MS, what: "the copies" });
  });
  await measure("pika verify", async () => {
    const verify = cluster.start([["verify", "default"], cluster.managerFlags]);
    expect(await verify.ended(), verify.output).toBe(0);
  });
  // Stop the follower, so that the archiver reads from the leader, whose volume is being measured.
  await cluster.end(
    "SIGTERM",
    cluster.nodes.map(({ name }) => name).filter((name) => name !== leader),
  );
  await measure("a base backup", async () => {
    await cluster.putCluster({ backup: { tables: ["default"] } });
    const archiver = cluster.start([
      ["backup", "run", "--url", `file://${cluster.dataOf("archive")}`, "--host", "127.0.0.1", "--http-port", "0"],
      ["--managers", cluster.manager.httpUrl, "--secret-file", cluster.secretFile],
    ]);
    await archiver.says("base copy complete", TIMEOUT_MS);
  });
});
