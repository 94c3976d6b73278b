/**
 * Checks that bulk data cross a link with a 60 ms round trip in few round trips.
 * This needs a large send window, which must not cause a failover when the link slows down.
 */

import { randomBytes } from "node:crypto";
import { expect, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { DEFAULT_FAILOVER, printFigures, startInCloud } from "../support/cloud/scenario.ts";
import type { ProcessCluster } from "../support/processes/process-cluster.ts";

const clock = new SystemClock({ keepsAlive: true });
const TOTAL_BYTES = 20_000_000;
const TRIP_MS = 60;
const MAX_TRIPS = 30;
/** The pause before each measurement. After this much idle time, TCP and the peer link have both reset their send windows. */
const IDLE_MS = 2200;
const SHAPES = [
  { name: "one value", valueBytes: TOTAL_BYTES, tag: "" },
  { name: "400 kB values", valueBytes: 400_000, tag: "" },
  { name: "10 kB values in one slot", valueBytes: 10_000, tag: "{one}" },
  { name: "10 kB values in many slots", valueBytes: 10_000, tag: "" },
];

/**
 * Returns the duration of `work` in round trips.
 * `work` can call `restart` to exclude an initial phase that does not use the link.
 */
async function countTrips(work: (restart: () => void) => Promise<unknown>): Promise<number> {
  await delay(clock, IDLE_MS);
  let startMs = clock.monotonicMs();
  await work(() => (startMs = clock.monotonicMs()));
  return Math.round((clock.monotonicMs() - startMs) / TRIP_MS);
}

function keysOf({ valueBytes, tag }: { valueBytes: number; tag: string }): string[] {
  return Array.from({ length: TOTAL_BYTES / valueBytes }, (_, at) => `${tag}${valueBytes}-${at}`);
}

async function readBars(cluster: ProcessCluster): Promise<unknown> {
  return (await cluster.ask((client) => client.topology())).leases?.bars;
}

test.each([
  { way: "replicated", replicas: 2 },
  { way: "forwarded", replicas: 1 },
])("20 MB are $way in at most 30 round trips", async ({ replicas }) => {
  // Configure the delay before any connection opens. TCP CUBIC would mistake a delay that is added later for congestion.
  const { cluster } = await startInCloud({ nodeCount: 2, link: { delayMs: TRIP_MS / 2 } });
  await cluster.create({ slots: 16, replicas, leaders: "Together", replication: "Asynchronous" });
  const [leader = "", other = ""] = await cluster.byLeads();
  const trips: Record<string, number> = {};
  for (const shape of SHAPES) {
    // Use a new client for each shape. After a huge reply, a node may forward only a few of that client's commands at a time.
    const redis = cluster.client(replicas > 1 ? leader : other);
    const value = randomBytes(shape.valueBytes);
    const keys = keysOf(shape);
    trips[`SET of ${shape.name}`] = await countTrips(async (restart) => {
      await Promise.all(keys.map((key) => redis.set(key, value)));
      // For a single value, start timing at the reply. The leader only receives and logs the value until then, and starts
      // replicating it in the event-loop iteration in which it replies.
      if (replicas > 1 && keys.length === 1) restart();
      if (replicas > 1) expect(await redis.wait(1, 30_000)).toBe(1);
    });
    if (replicas > 1) continue;
    trips[`GET of ${shape.name}`] = await countTrips(async () => {
      const values = await Promise.all(keys.map((key) => redis.getBuffer(key)));
      expect(values.every((one) => one?.equals(value))).toBe(true);
    });
  }
  printFigures(trips);
  expect(Object.entries(trips).filter(([, count]) => count > MAX_TRIPS)).toEqual([]);
});

test("a copy causes no failover when its fast link drops to 10 Mbit/s", async () => {
  const { cluster, cloud } = await startInCloud({ link: { delayMs: TRIP_MS / 2 } });
  await cluster.create({ slots: 4, replicas: 1, leaders: "Together" }, DEFAULT_FAILOVER);
  const [leader = ""] = await cluster.byLeads();
  const redis = cluster.client(leader);
  for (let at = 0; at < 1000; at++) await redis.set(`key-${at}`, randomBytes(60_000));
  const barsBefore = await readBars(cluster);
  const link = cloud.link(leader);
  const sentBefore = link.counts.sentBytes;

  await cluster.putTable("default", { slots: 4, replicas: 3, leaders: "Together" });
  await expect.poll(() => link.counts.sentBytes - sentBefore, { timeout: 30_000 }).toBeGreaterThan(TOTAL_BYTES);
  await link.limit({ delayMs: TRIP_MS / 2, megabitsPerSecond: 10 });
  const narrowBefore = link.counts.sentBytes;
  let longestMs = 0;
  for (const endMs = clock.monotonicMs() + 20_000; clock.monotonicMs() < endMs; await delay(clock, 100)) {
    const startMs = clock.monotonicMs();
    await redis.incr("counter");
    longestMs = Math.max(longestMs, Math.round(clock.monotonicMs() - startMs));
  }
  const narrowBytes = link.counts.sentBytes - narrowBefore;
  printFigures({ narrowBytes, longestMs });
  expect(narrowBytes).toBeGreaterThan(TOTAL_BYTES / 2);
  expect(await readBars(cluster)).toEqual(barsBefore);
  await link.limit({});
  await cluster.whenReady();
});
