import { expect, test } from "vitest";
import { BacklogMeter } from "../../../../node/replication/core/backlog-meter.ts";

/** Samples the meter twice a second. Each phase is `[seconds, entries appended per second, entries applied per second]`. */
function measure(...phases: readonly (readonly [number, number, number])[]) {
  const meter = new BacklogMeter();
  const sample = { endIndex: 0, appliedIndex: 0, atMs: 0 };
  let result = meter.measure({ ...sample });
  for (const [seconds, appended, applied] of phases) {
    for (let step = 0; step < 2 * seconds; step++) {
      sample.atMs += 500;
      sample.endIndex += appended / 2;
      sample.appliedIndex = Math.min(sample.endIndex, sample.appliedIndex + applied / 2);
      result = meter.measure({ ...sample });
    }
  }
  return result;
}

test("the estimate is the backlog divided by the speed of the replay, and can be far above the age", () => {
  const { ageMs, replayMs } = measure([20, 1000, 200]);
  expect(replayMs).toBe(80_000);
  expect(ageMs).toBeGreaterThan(12_000);
  expect(ageMs).toBeLessThanOrEqual(16_000);
});

test("the estimate follows a change of speed within seconds", () => {
  expect(measure([60, 1000, 100], [7, 0, 2000]).replayMs).toBe(20_000);
});

test("a replica that keeps up has no age, and its idle time does not count as slowness", () => {
  expect(measure([10, 1000, 5000])).toEqual({ ageMs: 0, replayMs: 0 });
  expect(measure([10, 2, 1000], [1, 3000, 1000]).replayMs).toBe(2000);
});

test("the estimate of a replay that stands still grows with its age", () => {
  expect(measure([1, 10_000, 0])).toEqual({ ageMs: 500, replayMs: 10_000 });
  expect(measure([10, 10_000, 0]).replayMs).toBeGreaterThan(100_000);
});
