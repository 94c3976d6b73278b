/**
 * Tests leader balancing by load together with balancing by slot count, on seeded random loads.
 * Hand-overs in the model succeed instantly.
 */

import { describe, expect, test } from "vitest";
import { Prng } from "../../../../../node/base/prng.ts";
import { LoadedCluster } from "../../../../support/managers/loaded-cluster.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const SEEDS = [1, 2, 3];
const SMALL = { nodeCount: 4, slotCount: 16, replicas: 3 };

function seededRandom(seed: number): () => number {
  const prng = new Prng(seed);
  return () => prng.nextFloat();
}

/** A load with two busy slots, 0 and 4. Both start on the first node, which leads slots 0, 4, 8 and 12. */
const twoOnOneNode = (slot: number) => (slot === 0 || slot === 4 ? 35 : 0);

describe("load balancing makes no hand-over", () => {
  test.each<[string, (slot: number, nowMs: number) => number]>([
    ["in an idle cluster", () => 0],
    ["under an even load", () => 20],
    ["for one hot slot", (slot) => (slot === 0 ? 90 : 0.5)],
    ["if the most loaded node is not busy", (slot) => twoOnOneNode(slot) / 2],
    ["if the gain would be small", (slot) => (slot === 0 ? 70 : slot === 4 ? 8 : 0)],
    ["for a burst of four minutes", (slot, ms) => (ms % (20 * MINUTE_MS) < 4 * MINUTE_MS ? twoOnOneNode(slot) : 0)],
    [
      "for two slots that are busy in alternate minutes",
      (slot, ms) => (slot === 4 * (Math.floor(ms / MINUTE_MS) % 2) ? 80 : 0),
    ],
  ])("%s", (_, load) => {
    expect(new LoadedCluster(SMALL, load).run(25 * MINUTE_MS).handOvers).toEqual([]);
  });

  test.each(SEEDS)("under an even load with much noise, seed %i", (seed) => {
    const random = seededRandom(seed);
    expect(new LoadedCluster(SMALL, () => 30 * random()).run(HOUR_MS).handOvers).toEqual([]);
  });

  test("if the other nodes are already busy with work other than leading slots", () => {
    const cluster = new LoadedCluster(SMALL, twoOnOneNode);
    cluster.otherPercentOf = (node) => (node === 0 ? 0 : 50);
    expect(cluster.run(HOUR_MS).handOvers).toEqual([]);
  });
});

test.each(SEEDS)("leader balancing converges under a steady load, and never raises the peak load, seed %i", (seed) => {
  const random = seededRandom(seed);
  const nodeCount = 3 + (seed % 4);
  const loads = Array.from(
    { length: 32 },
    (_, slot) => (slot % nodeCount === 0 ? 25 : 4) * random() ** 2 + (slot === 0 || slot === nodeCount ? 20 : 0),
  );
  const cluster = new LoadedCluster({ nodeCount, slotCount: 32, replicas: 2 + (seed % 2) }, (slot) => loads[slot] ?? 0);
  const peaks = [cluster.peakPercent];
  for (let minute = 0; minute < 20; minute++) peaks.push(cluster.run(MINUTE_MS).peakPercent);
  expect(peaks).toEqual(peaks.toSorted((a, b) => b - a));
  expect(cluster.peakPercent).toBeLessThan(0.85 * (peaks[0] ?? 0));
  const count = cluster.handOvers.length;
  expect(count).toBeLessThanOrEqual(16);
  // The leaders must stay put under a new manager, which has no load history, even after all cooldowns have expired.
  expect(cluster.elect().run(40 * MINUTE_MS).handOvers).toHaveLength(count);
});

test.each(SEEDS)("random fluctuations of the load do not cause repeated hand-overs of a busy slot: seed %i", (seed) => {
  const random = seededRandom(seed);
  const cluster = new LoadedCluster(SMALL, (slot) => (twoOnOneNode(slot) + 1) * (0.5 + random()));
  for (let hour = 0; hour < 2; hour++) cluster.run(HOUR_MS).elect();
  expect(cluster.handOvers.filter(({ slot }) => twoOnOneNode(slot) > 0)).toHaveLength(1);
  expect(cluster.handOvers.length).toBeLessThanOrEqual(4);
});

test.each([12, 45])(
  "load balancing moves a slot's leader at most six times a day, even if the load shifts every %i minutes",
  (minutes) => {
    // The two busy slots rotate among slots 0 to 2. With two nodes, no placement separates them in all three phases.
    const load = (slot: number, ms: number) =>
      slot < 3 && slot !== Math.floor(ms / (minutes * MINUTE_MS)) % 3 ? 40 : 0;
    const cluster = new LoadedCluster({ nodeCount: 2, slotCount: 4, replicas: 2 }, load);
    for (let hour = 0; hour < 24; hour += 4) cluster.run(4 * HOUR_MS).elect();
    const counts = [0, 1, 2].map(
      (one) => cluster.handOvers.filter(({ slot, isByLoad }) => slot === one && isByLoad).length,
    );
    expect(Math.max(...counts)).toBeGreaterThan(1);
    expect(Math.max(...counts)).toBeLessThanOrEqual(6);
    expect(cluster.handOvers.length).toBeLessThanOrEqual(36);
  },
);

test.each(SEEDS)(
  "a load that shifts every quarter of an hour costs a few hand-overs for each shift, seed %i",
  (seed) => {
    const random = seededRandom(seed);
    let hot: number[] = [];
    const cluster = new LoadedCluster({ ...SMALL, slotCount: 64 }, (slot) => (hot.includes(slot) ? 30 : 0));
    for (let shift = 0; shift < 3; shift++) {
      const before = cluster.handOvers.length;
      hot = cluster
        .slotsLedBy(Math.floor(4 * random()))
        .filter((slot) => !cluster.handOvers.some((one) => one.slot === slot))
        .slice(0, 3);
      expect(cluster.run(15 * MINUTE_MS).peakPercent).toBe(30);
      expect(cluster.handOvers.length - before).toBeLessThanOrEqual(6);
    }
  },
);

test("with 100 nodes and 4,096 slots, a balancing step examines one node's slots, at most once a minute", () => {
  const load = (slot: number) => (slot % 100 < 2 && slot < 400 ? 20 : 0.3);
  const cluster = new LoadedCluster({ nodeCount: 100, slotCount: 4096, replicas: 3 }, load).run(4 * MINUTE_MS);
  expect([cluster.handOvers.length, cluster.positionLookUps]).toEqual([0, 0]);
  cluster.run(3 * MINUTE_MS);
  const steps = [...new Set(cluster.handOvers.filter(({ isByLoad }) => isByLoad).map(({ atMs }) => atMs))];
  expect(steps.length).toBeGreaterThanOrEqual(2);
  expect(Math.min(...steps.slice(1).map((ms, i) => ms - (steps[i] ?? 0)))).toBeGreaterThanOrEqual(MINUTE_MS);
  expect(cluster.positionLookUps).toBeLessThan(100 * steps.length);
  expect(cluster.peakPercent).toBeLessThan(65);
});
