import * as fc from "fast-check";
import { expect, test } from "vitest";
import { DECAY_MS, HotKeys } from "../../../../../node/shard/sampling/core/hot-keys.ts";
import { budget } from "../../../../support/random-budget.ts";

test("HotKeys stays within its capacity, and each estimate is within its stated error", async () => {
  const name = fc.oneof(fc.nat(3), fc.nat(500)).map(String);
  await fc.assert(
    fc.property(fc.array(name, { minLength: 200, maxLength: 600 }), (names) => {
      const hot = new HotKeys(0);
      for (const one of names) {
        hot.add({ name: one, slot: 0, weight: 1, nowMs: 0 }, 16);
        if (hot.size > 16) expect.unreachable("it has grown beyond its capacity");
      }
      const scale = hot.totalPerSecond(0) / names.length;
      const listed = new Map(hot.list(0).map((entry) => [entry.name, entry]));
      for (const [one, { length }] of Map.groupBy(names, String)) {
        const entry = listed.get(one);
        if (length > names.length / 8 + 3) expect(entry).toBeDefined();
        if (entry === undefined) continue;
        expect(entry.perSecond / scale).toBeLessThan(length + 0.001);
        expect((entry.perSecond + entry.errorPerSecond) / scale).toBeGreaterThan(length);
      }
    }),
    { numRuns: budget(30) },
  );
});

test("HotKeys reports a steady rate accurately after seconds or days, and the rate decays when traffic stops", () => {
  const hot = new HotKeys(0);
  const rates: number[] = [];
  let nowMs = 0;
  for (const untilMs of [5000, 60_000, 2 * 24 * 3600_000]) {
    const stepMs = untilMs > 60_000 ? 1000 : 100;
    for (; nowMs < untilMs; nowMs += stepMs) hot.add({ name: "k", slot: 0, weight: stepMs / 10, nowMs }, 16);
    rates.push(Math.round((hot.list(nowMs)[0]?.perSecond ?? 0) / 10));
  }
  expect(rates).toEqual([10, 10, 10]);
  expect(hot.list(nowMs + DECAY_MS)[0]?.perSecond).toBeCloseTo(100 / Math.E, -1);
  expect(hot.list(nowMs + 10 * DECAY_MS)).toEqual([]);
});
