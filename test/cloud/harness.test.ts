/**
 * Checks that the resource limits of test/support/cloud take effect.
 * Durations have only lower bounds, because a busy machine can make anything slower.
 */

import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { expect, onTestFinished, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { cpuSecondsOf } from "../bench/harness/server-process.ts";
import { printFigures, startInCloud } from "../support/cloud/scenario.ts";
import { stallDiskCalls } from "../support/cloud/stall.ts";
import { runTool } from "../support/cloud/tools.ts";
import { Volume } from "../support/cloud/volume.ts";

const clock = new SystemClock({ keepsAlive: true });
const MB = 1_000_000;

async function measureMs(work: () => Promise<unknown>): Promise<number> {
  const startMs = clock.monotonicMs();
  await work();
  return Math.round(clock.monotonicMs() - startMs);
}

test("a cluster feels the limits of its links, volumes and CPU, a cut and a stalled disk", async () => {
  const { cluster, cloud } = await startInCloud({ nodeCount: 2, volume: "gp3", link: { delayMs: 1 }, memoryMib: 512 });
  await cluster.create({ slots: 1, replicas: 2, replication: "Asynchronous" });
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

  const compute = () => redis.eval("local sum = 0 for i = 1, 100000 do sum = sum + i end", 0);
  cloud.limitCpu(cluster.member(leader), 50);
  const { pid } = cluster.member(leader).process;
  const cpuBefore = cpuSecondsOf(pid);
  const throttledMs = await measureMs(compute);
  const millicores = Math.round((1e6 * (cpuSecondsOf(pid) - cpuBefore)) / throttledMs);
  // Allow twice the limit of 50 millicores, because the kernel counts CPU time in steps of 10 ms.
  expect(millicores).toBeLessThan(100);
  cloud.limitCpu(cluster.member(leader), Infinity);

  await cluster.putTable("synced", { slots: 1, replicas: 1 });
  await cluster.whenReady();
  const synced = cluster.client(leader, { username: "synced", password: "any" });
  await synced.set("key", "before");
  const resumes = await Promise.all(cluster.nodes.map(({ process }) => stallDiskCalls(process.pid)));
  const write = synced.set("key", "during");
  expect(await Promise.race([write, delay(clock, 500).then(() => "stalled")])).toBe("stalled");
  await Promise.all(resumes.map((resume) => resume()));
  expect(await write).toBe("OK");

  printFigures({ roundTripMs, megabyteMs, coldReadMs, millicores });
  await cluster.remove();
  expect(existsSync(volume.home)).toBe(false);
});

test("a new volume removes those that a run has left, but none that is in use", async () => {
  const create = async () => {
    const volume = await Volume.create("gp3");
    onTestFinished(() => volume.remove());
    return volume;
  };
  const used = await create();
  const script = `const { Volume } = await import("${new URL("../support/cloud/volume.ts", import.meta.url)}");
    process.stdout.write((await Volume.create("degraded")).home);`;
  const left = await runTool([process.execPath, "--input-type=module", "--eval", script]);
  expect(left).toContain("pika-volume-");
  expect((await create()).counts.writtenBytes).toBeLessThan(MB);
  expect([existsSync(left), existsSync(used.path)]).toEqual([false, true]);
  await expect(used.limit({ iops: 1, megabytesPerSecond: 100, latencyMs: 0 })).rejects.toThrow("may not be slower");
});

test("a loopback link adds no IPv6 address to its namespace", async () => {
  const script = `const { LoopbackLink } = await import("${new URL("../support/cloud/loopback-link.ts", import.meta.url)}");
    const link = await LoopbackLink.create();
    process.stdout.write((await import("node:child_process")).execFileSync("ip", ["-6", "address"]));
    await link.remove();`;
  const addresses = await runTool(["unshare", "--net", process.execPath, "--input-type=module", "--eval", script]);
  expect(addresses).not.toContain("inet6");
});
