import * as fc from "fast-check";
import { afterEach, expect, inject, test, vi } from "vitest";
import { budget, hangLimitMs, seeds } from "./random-budget.ts";

afterEach(() => void vi.unstubAllEnvs());

test.each([
  { factor: "", seed: "", wanted: [10, 11], limitMs: 300_000 },
  { factor: "2", seed: "", wanted: [10, 11, 12, 13], limitMs: 600_000 },
  { factor: "0.01", seed: "0", wanted: [0], limitMs: 300_000 },
  { factor: "", seed: "-5", wanted: [-5, -4], limitMs: 300_000 },
])("TEST_BUDGET=$factor TEST_SEED=$seed gives the seeds $wanted", ({ factor, seed, wanted, limitMs }) => {
  vi.stubEnv("TEST_BUDGET", factor);
  vi.stubEnv("TEST_SEED", seed);
  expect(seeds({ first: 10, count: 2 })).toEqual(wanted);
  expect(hangLimitMs()).toBe(limitMs);
});

test.each([
  ["TEST_BUDGET", "0"],
  ["TEST_BUDGET", "much"],
  ["TEST_SEED", "1.5"],
])("an invalid setting is refused: %s=%s", (name, value) => {
  vi.stubEnv(name, value);
  expect(() => seeds({ first: 1, count: 1 })).toThrow(`${name} cannot be ${value}`);
});

test("a fast-check property uses the test run's seed and budget by default", async () => {
  const runs: number[][] = [];
  const noteRun: fc.Plugin<[number]> = () => ({
    onAllRunsComplete: ({ seed, numRuns }) => void runs.push([seed, numRuns]),
  });
  await fc.assert(
    fc.property(fc.nat(), () => true),
    { plugins: [noteRun] },
  );
  expect(runs).toEqual([[inject("seed") | 0, budget(100)]]);
});
