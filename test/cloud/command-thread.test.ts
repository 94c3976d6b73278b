/**
 * Checks which disk operations block a real node's command thread on a slow volume. test/cold-data checks
 * each command in virtual time.
 */

import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { expect, onTestFinished, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { LAST_BATCH_FILE } from "../../node/storage/batch-marks.ts";
import { printFigures, startInCloud } from "../support/cloud/scenario.ts";
import { waitFor } from "../support/wait-for.ts";

const clock = new SystemClock({ keepsAlive: true });

async function startNode() {
  const { cluster, cloud } = await startInCloud({ nodeCount: 1, volume: "small" });
  await cluster.create({ slots: 4, replicas: 1 });
  return { cluster, volume: cloud.volume("node-0") };
}

test("under writes, the command thread changes no file but the binlog's segments", async () => {
  const { cluster, volume } = await startNode();
  const redis = cluster.client("node-0");
  const value = randomBytes(200_000);
  // Trigger the first flush before tracing, because it also records the data directory's engine and format, a one-time write.
  await redis.set("long", randomBytes(8000));
  await waitFor(() => readFileSync(join(cluster.dataOf("node-0"), "database", LAST_BATCH_FILE)));
  const calls = "%file,write,pwrite64,fsync,fdatasync,ftruncate";
  const { pid } = cluster.member("node-0").process;
  const options = ["--quiet=all", "--decode-fds=path", "--syscall-times", "--string-limit=0", `--trace=${calls}`];
  const tracer = spawn("timeout", ["120", "strace", ...options, `--attach=${pid}`]);
  onTestFinished(() => void tracer.kill());
  const trace = text(tracer.stderr);
  for (let i = 0; i < 1000; i++) await Promise.all([redis.set(`key:${i % 100}`, value), delay(clock, 15)]);
  await cluster.putTable("other", { slots: 4, replicas: 1 });
  await cluster.whenReady();
  tracer.kill();

  const longestMs: Record<string, number> = {};
  for (const line of (await trace).split("\n")) {
    const [, call, seconds] = /^(\w+)\(.* <([\d.]+)>$/.exec(line) ?? [];
    const file = line.split(volume.path)[1]?.replace(/[">].*/, "") ?? (line.includes("node-0") ? "" : undefined);
    if (call === undefined || file === undefined) continue;
    const name = `${call} ${file.replace(/[\da-f]{6,}/, "N")}`.trim();
    longestMs[name] = Math.max(longestMs[name] ?? 0, Math.round(1000 * Number(seconds)));
  }
  printFigures(longestMs);
  const names = Object.keys(longestMs);
  expect(names).toContainEqual(expect.stringMatching(/^openat .*binlog/));
  // statfs is allowed, because a local file system answers it from memory.
  expect(names.filter((name) => !/^statfs|binlog/.test(name))).toEqual([]);
});

test("a WATCH of 3,000 cold keys holds up no other client", async () => {
  const { cluster, volume } = await startNode();
  const keys = Array.from({ length: 3000 }, (_, i) => `{tag}${i}`);
  const writer = cluster.client("node-0");
  await Promise.all(keys.map((key) => writer.set(key, randomBytes(8000))));
  await cluster.end("SIGTERM", ["node-0"]);
  await cluster.bringBack("node-0");
  await cluster.whenReady();
  await volume.dropPageCache();
  const [watcher, other] = [cluster.client("node-0"), cluster.client("node-0")];
  await other.ping();

  const before = volume.counts;
  let hasEnded = false;
  const watched = watcher.watch(keys).finally(() => (hasEnded = true));
  let longestWaitMs = 0;
  while (!hasEnded) {
    const startMs = clock.monotonicMs();
    await Promise.all([other.ping(), delay(clock, 5)]);
    longestWaitMs = Math.max(longestWaitMs, Math.round(clock.monotonicMs() - startMs));
  }
  const reads = volume.counts.reads - before.reads;
  printFigures({ longestWaitMs, reads });
  expect(await watched).toBe("OK");
  expect(reads).toBeGreaterThan(500);
  expect(longestWaitMs).toBeLessThan(500);
});
