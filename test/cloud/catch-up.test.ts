/** Tests a follower's catch-up from log entries that are no longer in the leader's page cache. */

import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { printFigures, startInCloud } from "../support/cloud/scenario.ts";

const clock = new SystemClock({ keepsAlive: true });
const MB = 1_000_000;
const LOG_BYTES = 150 * MB;
/** With its header, a log entry takes about 1,000 bytes. There are few keys, so the writes cause no database reads. */
const VALUE_BYTES = 910;
const KEY_COUNT = 2000;
const PING_EVERY_MS = 10;

/** Returns the bytes that the process has read, whether from the disk or from the page cache. */
function readBytesOf(pid: number): number {
  return Number(/^rchar: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, "utf8"))?.[1]);
}

/** Returns the milliseconds for which the command thread has run, and those for which it has waited for a core. */
function threadMsOf(pid: number): number[] {
  const [runNs, waitNs] = readFileSync(`/proc/${pid}/schedstat`, "utf8").split(" ");
  return [runNs, waitNs].map((ns) => Math.round(Number(ns) / 1e6));
}

test("a leader on gp3 reads 150 MB of cold log for 64 slots at most three times, and answers PINGs meanwhile", async () => {
  const { cluster, cloud } = await startInCloud({ nodeCount: 2, volume: "unlimited", link: { delayMs: 1 } });
  await cluster.create({ slots: 64, replicas: 2, replication: "Asynchronous" });
  const [leader, follower] = ["node-0", "node-1"];
  await cluster.end("SIGTERM", [follower]);
  const redis = cluster.client(leader);
  for (let writtenBytes = 0; writtenBytes < LOG_BYTES; writtenBytes += KEY_COUNT * 1000) {
    const value = randomBytes(VALUE_BYTES);
    await Promise.all(Array.from({ length: KEY_COUNT }, (_, key) => redis.set(`key:${key}`, value)));
  }
  const volume = cloud.volume(leader);
  await volume.dropPageCache();
  for (const name of [leader, follower]) await cloud.volume(name).limit("gp3");
  const { pid } = cluster.member(leader).process;
  const [runBeforeMs = 0, waitBeforeMs = 0] = threadMsOf(pid);
  const before = { processBytes: readBytesOf(pid), ...volume.counts };

  const pinger = cluster.client(leader);
  await pinger.ping();
  let isCaughtUp = false;
  // WAIT covers the last write of this connection in each slot.
  const waited = Promise.all([redis.wait(1, 80_000), cluster.bringBack(follower)]).finally(() => {
    isCaughtUp = true;
  });
  // Start the PINGs once the leader has begun to read its log.
  // Send each without waiting for the previous reply, so that a stall of the leader shows up in every PING that it delays.
  let startMs: number | undefined;
  const pings: Promise<number>[] = [];
  for (; !isCaughtUp; await delay(clock, PING_EVERY_MS)) {
    if (volume.counts.readBytes < before.readBytes + MB) continue;
    const sentMs = clock.monotonicMs();
    startMs ??= sentMs;
    pings.push(pinger.ping().then(() => Math.round(clock.monotonicMs() - sentMs)));
  }
  const pingsMs = (await Promise.all(pings)).sort((a, b) => a - b);
  const [runMs = 0, waitMs = 0] = threadMsOf(pid);
  const figures = {
    leaderCpuMs: runMs - runBeforeMs,
    leaderCoreWaitMs: waitMs - waitBeforeMs,
    catchUpMs: Math.round(clock.monotonicMs() - (startMs ?? 0)),
    readMb: Math.round((readBytesOf(pid) - before.processBytes) / MB),
    diskMb: Math.round((volume.counts.readBytes - before.readBytes) / MB),
    diskReads: volume.counts.reads - before.reads,
    pingCount: pingsMs.length,
    medianPingMs: pingsMs[pingsMs.length >> 1],
    p90PingMs: pingsMs[Math.floor(0.9 * pingsMs.length)],
  };
  printFigures(figures);
  expect((await waited)[0]).toBe(1);
  expect(figures.diskMb, "the follower got the log, and it was cold").toBeGreaterThan((0.8 * LOG_BYTES) / MB);
  expect(Math.max(figures.readMb, figures.diskMb)).toBeLessThanOrEqual((3 * LOG_BYTES) / MB);
  expect(figures.p90PingMs).toBeLessThan(50);
});
