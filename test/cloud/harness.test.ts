/** The limits of test/support/cloud are real. A busy machine only slows things down, so each time has only a lower bound. */

import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { expect, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { printFigures, startInCloud } from "../support/cloud/scenario.ts";
import { stallDiskCalls } from "../support/cloud/stall.ts";
import { runTool } from "../support/cloud/tools.ts";

const clock = new SystemClock({ keepsAlive: true });
const MB = 1_000_000;

async function measureMs(work: () => Promise<unknown>): Promise<number> {
  const startMs = clock.monotonicMs();
  await work();
  return Math.round(clock.monotonicMs() - startMs);
}

test("a cluster feels the limits of its links, volumes and CPU, a cut and a stalled disk", async () => {
  const { cluster, cloud } = await startInCloud({ nodeCount: 2, volume: "gp3", link: { delayMs: 1 }, memoryMib: 512 });
  await cluster.create({ slots: 1, replicas: 2 });
  const [leader = "", follower = ""] = await cluster.byLeads();
  const redis = cluster.client(leader);
  const replicate = async (sizeBytes: number, timeoutMs = 60_000) => {
    await redis.set("key", randomBytes(sizeBytes));
    return await redis.wait(1, timeoutMs);
  };
  expect(cloud.memory(leader).has(cluster.member(leader).process.pid)).toBe(true);

  await cloud.link(leader).limit({ delayMs: 100 });
  const roundTripMs = await measureMs(() => replicate(1));
  expect(roundTripMs).toBeGreaterThanOrEqual(100);

  await cloud.link(leader).limit({ megabitsPerSecond: 10 });
  const sentBefore = cloud.link(leader).counts.sentBytes;
  const megabyteMs = await measureMs(() => replicate(MB));
  expect(megabyteMs).toBeGreaterThanOrEqual(800);
  expect(cloud.link(leader).counts.sentBytes - sentBefore).toBeGreaterThan(MB);

  await cloud.link(leader).limit({ lossPercent: 100 });
  expect(await replicate(1, 300)).toBe(0);
  await cloud.link(leader).limit({});
  expect(await replicate(1)).toBe(1);
  await cloud.cut(leader, [follower]);
  expect(await replicate(1, 300)).toBe(0);
  await cloud.heal();
  expect(await replicate(1)).toBe(1);

  const volume = cloud.volume(leader);
  const readLog = () => runTool(["sh", "-c", `find ${volume.path} -type f -exec cat {} + | wc -c`]);
  await volume.dropPageCache();
  expect(volume.counts.writtenBytes).toBeGreaterThan(MB);
  await volume.limit("degraded");
  const readBefore = volume.counts.readBytes;
  const coldReadMs = await measureMs(readLog);
  expect(volume.counts.readBytes - readBefore).toBeGreaterThan(MB);
  expect(coldReadMs).toBeGreaterThanOrEqual(400);
  await volume.limit("gp3");

  // The script computes for far longer than the 5 ms that the node gets in each 100 ms.
  const compute = () => redis.eval("local sum = 0 for i = 1, 1000000 do sum = sum + i end", 0);
  cloud.limitCpu(cluster.member(leader), 50);
  const throttledMs = await measureMs(compute);
  expect(throttledMs).toBeGreaterThanOrEqual(200);
  cloud.limitCpu(cluster.member(leader), Infinity);

  await cluster.putTable("synced", { slots: 1, replicas: 1, consistency: "Consistent" });
  await cluster.whenReady();
  const synced = cluster.client(leader, { username: "synced", password: "any" });
  await synced.set("key", "before");
  const resumes = await Promise.all(cluster.nodes.map(({ process }) => stallDiskCalls(process.pid)));
  const write = synced.set("key", "during");
  expect(await Promise.race([write, delay(clock, 500).then(() => "stalled")])).toBe("stalled");
  await Promise.all(resumes.map((resume) => resume()));
  expect(await write).toBe("OK");

  printFigures({ roundTripMs, megabyteMs, coldReadMs, throttledMs });
  await cluster.remove();
  expect(existsSync(volume.home)).toBe(false);
});
