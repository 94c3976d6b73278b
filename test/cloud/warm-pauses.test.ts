/**
 * Compares the write pause of a hand-over with cache warming against one without. The two clusters take turns.
 * A sample is the longest gap between two acknowledged writes of one client, from the request until the old leader has no slots.
 */

import { expect, test } from "vitest";
import { spreadOf } from "../bench/harness/statistics.ts";
import { keysOf } from "../support/clients/slot-keys.ts";
import { Repeater } from "../support/cloud/disk-load.ts";
import { makeDisksCold, sumMetric, writeAll } from "../support/cloud/hot-cluster.ts";
import { readAll } from "../support/cloud/hot-load.ts";
import { HotSet } from "../support/cloud/hot-set.ts";
import { printFigures, type Scenario, startInCloud } from "../support/cloud/scenario.ts";
import { waitFor } from "../support/wait-for.ts";

const MOST_RATIO = 1.5;
const SAMPLES = 11;
const SLOTS = 64;
const PACE_MS = 2;
const CACHE_MIB = 64;
const WRITTEN_KEYS = keysOf("default", SLOTS).filter((_, slot) => slot % 21 === 0);
const hotSet = new HotSet({ type: "string", valueBytes: 1000, cacheMib: CACHE_MIB });

test.each(["Together", "Spread"] as const)(
  "writes to a %s table pause about as long as without warming",
  async (leaders) => {
    const start = async (handOvers: "cold" | "warm") => {
      const nodeFlags = ["--cache-bytes", `${CACHE_MIB}Mi`, "--hand-over-cache", handOvers];
      const scenario = await startInCloud({
        nodeCount: 2,
        nodeFlags,
        volume: "unlimited",
        link: { delayMs: 1 },
      });
      await scenario.cluster.create({ slots: SLOTS, replicas: 2, leaders });
      const commands = Array.from({ length: hotSet.keyCount }, (_, index) => hotSet.fill(index));
      await writeAll(scenario.cluster.member("node-0"), commands);
      await makeDisksCold(scenario);
      await measurePause(scenario);
      return scenario;
    };
    const [baseline, current] = [await start("cold"), await start("warm")];
    const [baselineSamples, samples]: [Sample[], Sample[]] = [[], []];
    while (samples.length < SAMPLES) {
      baselineSamples.push(await measurePause(baseline));
      samples.push(await measurePause(current));
    }

    const [baselineMs, currentMs] = [baselineSamples, samples].map((all) => all.map(({ pauseMs }) => pauseMs)) as [
      number[],
      number[],
    ];
    const [before, now] = [spreadOf(baselineMs), spreadOf(currentMs)];
    const ratio = now.median / before.median;
    printFigures({ ratio, before, now, baselineMs, samples });
    expect(ratio).toBeLessThanOrEqual(MOST_RATIO);
    expect(spreadOf(samples.map(({ accepted }) => accepted)).median, "warmed records").toBeGreaterThan(
      hotSet.keyCount / 4,
    );
  },
);

interface Sample {
  readonly pauseMs: number;
  /** The number of warmed records that the new leader accepted into its cache. */
  readonly accepted: number;
}

/** Hands all slots to the other node, and then restarts the old leader, so that the next warming finds an empty cache. */
async function measurePause({ cluster }: Scenario): Promise<Sample> {
  const [leader = "", follower = ""] = await cluster.byLeads();
  await readAll(hotSet, cluster.member(leader));
  const clients = WRITTEN_KEYS.map((key) => ({ key, redis: cluster.client(follower) }));
  const writers = clients.map(({ key, redis }) => Repeater.start(PACE_MS, () => redis.incr(key)));
  const whenServed = () => {
    const counts = writers.map(({ successCount }) => successCount);
    return waitFor(() => writers.every(({ successCount }, at) => successCount > (counts[at] as number) + 50));
  };
  await whenServed();
  for (const writer of writers) writer.takeLongestGapMs();
  await cluster.ask((client) => client.handOver(leader, { isRelieved: true }));
  await waitFor(async () => (await cluster.leadsOf(follower)) === SLOTS, { what: "the hand-over" });
  await whenServed();
  const pauseMs = Math.max(...writers.map((writer) => writer.takeLongestGapMs()));
  for (const writer of writers) writer.stop();
  expect(writers.map(({ errorCount }) => errorCount)).toEqual(writers.map(() => 0));
  for (const { redis } of clients) redis.disconnect();
  const { accepted = 0 } = await sumMetric([cluster.member(follower)], "pika_node_warming_records_total");
  await cluster.end("SIGTERM", [leader]);
  await cluster.bringBack(leader);
  return { pauseMs, accepted };
}
