/**
 * Runs commands on large values that must be read from disk, while a client of another table on the same node reads a cached key.
 */

import { randomBytes } from "node:crypto";
import type { Redis } from "ioredis";
import { expect, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { printFigures, startInCloud } from "../support/cloud/scenario.ts";
import { VOLUMES } from "../support/cloud/volume.ts";

const clock = new SystemClock({ keepsAlive: true });
const NODE = "node-0";
/** Each collection has about 12 MB. */
const ELEMENTS = 30_000;
const ELEMENT_BYTES = 400;
const USERS = 3000;
/** Values of this size are stored in blob files, so each needs a separate disk read. */
const USER_BYTES = 4096;
const BATCH = 500;
const MAX_WAIT_MS = 500;
/**
 * The minimum share of gp3's IOPS that each command must use. Reads issued one at a time reach at most 48 %, so 0.5 proves that
 * reads overlap. ZUNIONSTORE's minimum is lower, because it spends much of its time computing.
 */
const LEAST_GP3_SHARE = { HGETALL: 0.5, LREM: 0.5, ZUNIONSTORE: 0.3, SORT: 0.5 };
const POLL_MS = 10;
const COMMANDS = [
  ["HGETALL", "hash"],
  ["LREM", "list", "0", "absent"],
  ["ZUNIONSTORE", "union", "2", "zset", "set"],
  ["SORT", "users", "BY", "user:*", "ALPHA", "LIMIT", "0", "10"],
] as const;

async function fill(redis: Redis): Promise<void> {
  const batchOf = <Item>(make: (index: number) => Item[]) => Array.from({ length: BATCH }, (_, i) => make(i)).flat();
  const element = () => randomBytes(ELEMENT_BYTES);
  for (let first = 0; first < ELEMENTS; first += BATCH) {
    const pairs = batchOf((i) => [first + i, element()]);
    const elements = batchOf(() => [element()]);
    await redis.call("HSET", "hash", ...pairs);
    await redis.call("RPUSH", "list", ...elements);
    await (first < ELEMENTS / 2 ? redis.call("ZADD", "zset", ...pairs) : redis.call("SADD", "set", ...elements));
  }
  for (let first = 0; first < USERS; first += BATCH) {
    await redis.call("MSET", ...batchOf((i) => [`user:${first + i}`, randomBytes(USER_BYTES)]));
    await redis.call("RPUSH", "users", ...batchOf((i) => [first + i]));
  }
}

/** Returns the longest time that a GET took while `work` was running. */
async function longestWaitMs(other: Redis, work: Promise<unknown>): Promise<number> {
  let isOver = false;
  let longestMs = 0;
  void Promise.allSettled([work]).then(() => (isOver = true));
  while (!isOver) {
    const fromMs = clock.monotonicMs();
    await other.get("cached");
    longestMs = Math.max(longestMs, clock.monotonicMs() - fromMs);
    await delay(clock, POLL_MS);
  }
  await work;
  return Math.round(longestMs);
}

test("commands on cold values overlap their reads, and do not hold up another table", async () => {
  const { cluster, cloud } = await startInCloud({ volume: "unlimited", nodeCount: 1 });
  const volume = cloud.volume(NODE);
  await cluster.create({ slots: 4, replicas: 1, leaders: "Together" });
  await cluster.putTable("other", { slots: 1, replicas: 1 });
  await cluster.whenReady();
  await cluster.at(NODE, fill);

  for (const kind of ["gp3", "small"] as const) {
    await volume.limit("unlimited");
    await cluster.end("SIGTERM", [NODE]);
    await cluster.bringBack(NODE);
    const redis = cluster.client(NODE);
    const other = cluster.client(NODE, { username: "other", password: "any" });
    await other.set("cached", "1");
    await volume.limit(kind);
    for (const [name, ...args] of COMMANDS) {
      await redis.save();
      await volume.dropPageCache();
      const before = volume.counts;
      const fromMs = clock.monotonicMs();
      const waitMs = await longestWaitMs(other, redis.callBuffer(name, ...args));
      const tookMs = Math.round(clock.monotonicMs() - fromMs);
      const reads = volume.counts.reads - before.reads;
      const megabytes = (volume.counts.readBytes - before.readBytes) / 1e6;
      const iopsShare = (1000 * reads) / tookMs / VOLUMES[kind].iops;
      printFigures({ kind, name, tookMs, reads, megabytes, iopsShare, waitMs });
      if (kind === "gp3") expect.soft(iopsShare, name).toBeGreaterThan(LEAST_GP3_SHARE[name]);
      expect.soft(waitMs, `the other table's wait during ${name} on ${kind}`).toBeLessThan(MAX_WAIT_MS);
    }
    for (const client of [redis, other]) client.disconnect();
  }
});
