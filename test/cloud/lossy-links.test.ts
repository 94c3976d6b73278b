/** Checks that the cluster status reports a link with packet loss, but not a link that is only slow or saturated. */

import { randomBytes } from "node:crypto";
import { expect, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import type { Finding } from "../../node/meta/api/findings-api.ts";
import { printFigures, startInCloud } from "../support/cloud/scenario.ts";
import type { ProcessCluster } from "../support/processes/process-cluster.ts";

const clock = new SystemClock({ keepsAlive: true });
const WATCH_MS = 60_000;

/**
 * Polls the status for `WATCH_MS`.
 * Returns the times at which the PeerLinkLossy finding appeared or disappeared, and its last value.
 */
async function watchFinding(cluster: ProcessCluster): Promise<{ changesMs: number[]; last: Finding | undefined }> {
  const startMs = clock.monotonicMs();
  const changesMs: number[] = [];
  let last: Finding | undefined;
  while (clock.monotonicMs() < startMs + WATCH_MS) {
    const { findings } = await cluster.ask((client) => client.status());
    const found = findings?.find(({ reason }) => reason === "PeerLinkLossy");
    if ((found === undefined) !== (last === undefined)) changesMs.push(Math.round(clock.monotonicMs() - startMs));
    last = found;
    await delay(clock, 500);
  }
  return { changesMs, last };
}

/** Sends up to 1.6 MB/s of writes to the node until the test ends. */
function startWriters(cluster: ProcessCluster, name: string): void {
  const value = randomBytes(100_000);
  const write = async (key: string) => {
    const redis = cluster.client(name);
    while (redis.status !== "end")
      await Promise.all([redis.set(key, value).catch(() => undefined), delay(clock, 1000)]);
  };
  for (let index = 0; index < 16; index++) void write(`key:${index}`);
}

test.each(["idle", "busy"])(
  "the status names the links of a node that loses a fifth of its packets (%s)",
  async (load) => {
    const { cluster, cloud } = await startInCloud({ link: { delayMs: 1 } });
    await cluster.create({ slots: 8, replicas: 3 });
    await cloud.link("node-0").limit({ delayMs: 1, lossPercent: 20 });
    if (load === "busy") startWriters(cluster, "node-0");
    const { changesMs, last } = await watchFinding(cluster);

    printFigures({ changesMs, text: last?.figures?.join("; ") });
    expect(changesMs).toHaveLength(1);
    expect(last?.text).toContain("node-0");
    expect(last?.text).not.toMatch(/node-[12] loses packets to node-[12]/);
  },
);

test("a saturated link, a long round trip and a starved node are not reported as lossy", async () => {
  const { cluster, cloud } = await startInCloud({ nodeCount: 5, link: { delayMs: 1 } });
  await cluster.create({ slots: 16, replicas: 3, replication: "Asynchronous" });
  // With this many connections on such a narrow link, congestion alone makes TCP lose over a tenth of its packets.
  await cloud.link("node-0").limit({ delayMs: 1, megabitsPerSecond: 2 });
  await cloud.link("node-1").limit({ delayMs: 300 });
  cloud.limitCpu(cluster.member("node-2"), 50);
  const sentBefore = cloud.link("node-0").counts.sentBytes;
  startWriters(cluster, "node-0");
  const { changesMs, last } = await watchFinding(cluster);
  const megabitsPerSecond = (8 * (cloud.link("node-0").counts.sentBytes - sentBefore)) / WATCH_MS / 1000;

  printFigures({ changesMs, text: last?.text, megabitsPerSecond });
  expect(megabitsPerSecond).toBeGreaterThan(1.5);
  expect(changesMs).toEqual([]);
});
