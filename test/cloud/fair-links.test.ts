/** Checks that a busy table that saturates its leader's 10 Mbit/s link barely affects the quiet tables on the same node. */

import { randomBytes } from "node:crypto";
import type { Redis } from "ioredis";
import { expect, test } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { messageOf } from "../../node/base/errors.ts";
import { DEFAULT_FAILOVER, printFigures, startInCloud } from "../support/cloud/scenario.ts";

const clock = new SystemClock({ keepsAlive: true });
const LOAD_MS = 25_000;
const TICK_MS = 100;
const SLOTS = 16;

/** Calls `write` ten times a second, one call at a time. */
async function writeSteadily(write: (count: number) => Promise<unknown>) {
  const errors: string[] = [];
  const waitsMs: number[] = [];
  for (const endMs = clock.monotonicMs() + LOAD_MS; clock.monotonicMs() < endMs;) {
    const startMs = clock.monotonicMs();
    await write(waitsMs.length).catch((error) => errors.push(messageOf(error)));
    waitsMs.push(Math.round(clock.monotonicMs() - startMs));
    await delay(clock, Math.max(0, startMs + TICK_MS - clock.monotonicMs()));
  }
  waitsMs.sort((a, b) => a - b);
  return { errors, medianMs: waitsMs[waitsMs.length >> 1] ?? 0, longestMs: waitsMs.at(-1) ?? 0 };
}

async function replicate(redis: Redis, count: number): Promise<void> {
  await redis.incr(`key-${count}`);
  if ((await redis.wait(2, 5000)) < 2) throw new Error("a follower lacks the write after 5 s");
}

test.each([
  { values: "20 kB", valueBytes: 20_000, everyTicks: 1, count: 10 },
  { values: "10 MB", valueBytes: 10_000_000, everyTicks: 50, count: 1 },
])(
  "quiet tables get no error beside one that offers 2 MB/s in values of $values",
  async ({ valueBytes, everyTicks, count }) => {
    const { cluster, cloud } = await startInCloud({ link: { delayMs: 1 } });
    const table = { slots: SLOTS, replicas: 3 };
    await cluster.create({ ...table, leaders: "Together", replication: "Asynchronous" }, DEFAULT_FAILOVER);
    const [leader = ""] = await cluster.byLeads();
    await cluster.putTable("consistent", { ...table, consistency: "Consistent" });
    await cluster.putTable("waiting", table);
    await cluster.putTable("quiet", { ...table, replication: "Asynchronous" });
    await cluster.whenReady();
    const clientOf = (username: string) => cluster.client(leader, { username, password: "any" });
    const [consistent, waiting, quiet] = [clientOf("consistent"), clientOf("waiting"), clientOf("quiet")];
    const busy = cluster.client(leader);
    for (let at = 0; at < 4 * SLOTS; at++) for (const redis of [consistent, waiting]) await redis.incr(`key-${at}`);
    const readBars = async () => (await cluster.ask((client) => client.topology())).leases?.bars;
    const barsBefore = await readBars();

    await cloud.link(leader).limit({ delayMs: 1, megabitsPerSecond: 10 });
    const sentBefore = cloud.link(leader).counts.sentBytes;
    const value = randomBytes(valueBytes);
    const offer = (tick: number) =>
      Array.from({ length: tick % everyTicks === 0 ? count : 0 }, (_, at) =>
        busy.set(`key-${tick * count + at}`, value),
      );
    const [, ...tables] = await Promise.all([
      writeSteadily((tick) => Promise.all(offer(tick))),
      writeSteadily((at) => consistent.incr(`key-${at}`)),
      writeSteadily((at) => waiting.incr(`key-${at}`)),
      writeSteadily((at) => replicate(quiet, at)),
    ]);
    const sentBytes = cloud.link(leader).counts.sentBytes - sentBefore;
    const linkShare = Number((sentBytes / (1250 * LOAD_MS)).toFixed(2));
    printFigures({ consistent: tables[0], synchronous: tables[1], asynchronous: tables[2], linkShare });
    expect(tables.flatMap(({ errors }) => errors)).toEqual([]);
    expect(linkShare).toBeGreaterThan(0.7);
    expect(await readBars()).toEqual(barsBefore);
  },
);
