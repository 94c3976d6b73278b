import { describe, expect, test } from "vitest";
import { Prng } from "../../node/base/prng.ts";
import { judgeLevel, p99Ratio } from "./level.ts";

const series = (count: number, at: (index: number) => number) => Array.from({ length: count }, (_, i) => at(i));
const verdictOf = (samples: readonly number[]) => judgeLevel(samples, { absolute: 2, share: 0.05 }).verdict;

describe("the soak test's leak check accepts", () => {
  test("a constant or falling series", () => {
    expect(verdictOf(series(90, () => 0))).toBe("level");
    expect(verdictOf(series(90, (i) => 200 - i))).toBe("level");
  });

  test("a sawtooth whose period is at most a third of the series", () => {
    for (let period = 2; period <= 30; period++) {
      for (let phase = 0; phase < period; phase++) {
        const samples = series(90, (i) => 100 + (100 * ((i + phase) % period)) / period);
        expect(verdictOf(samples), `period ${period}, phase ${phase}`).toBe("level");
      }
    }
  });

  test("a noisy series with spikes at its end", () => {
    const random = new Prng(1);
    for (let run = 0; run < 100; run++)
      expect(verdictOf(series(90, (i) => (i > 85 ? 1000 : 100 + 20 * random.nextFloat())))).toBe("level");
  });

  test("a rise up to the larger of the absolute and relative tolerances", () => {
    const step = (from: number, to: number) => verdictOf(series(90, (i) => (i < 45 ? from : to)));
    expect([step(10, 12), step(10, 13), step(100, 105), step(100, 106)]).toEqual(["level", "grows", "level", "grows"]);
  });
});

describe("the soak test's leak check detects", () => {
  test("growth that is hidden by noise or a sawtooth", () => {
    const random = new Prng(1);
    expect(verdictOf(series(90, (i) => 100 + 0.25 * i + 6 * random.nextFloat()))).toBe("grows");
    expect(verdictOf(series(90, (i) => 100 + 0.4 * i + 2 * (i % 10)))).toBe("grows");
  });

  test("growth that begins in the last third of the run", () => {
    expect(verdictOf(series(90, (i) => 100 + Math.max(0, i - 60)))).toBe("grows");
  });

  test("very slow growth, if the run is long enough", () => {
    const leak = (i: number) => 100 + 0.01 * i;
    expect([verdictOf(series(90, leak)), verdictOf(series(1800, leak))]).toEqual(["level", "grows"]);
  });
});

test.each([
  ["an empty series", []],
  ["a short series", series(14, () => 1)],
  ["a series that ends early", series(90, (i) => (i < 60 ? 1 : Number.NaN))],
  ["a series that lacks most samples", series(90, (i) => (i % 3 === 0 ? 1 : Number.NaN))],
])("the leak check returns 'too few samples' for %s", (_, samples) => {
  expect(verdictOf(samples)).toBe("too few samples");
});

test("p99Ratio rises when only the measured process is slow, but not when the whole machine is", () => {
  const withTail = (tailMs: number) => series(200, (i) => (i < 5 ? tailMs : 1));
  expect(p99Ratio(withTail(1), withTail(1))).toBe(1);
  expect(p99Ratio(withTail(200), withTail(200))).toBe(1);
  expect(p99Ratio(withTail(100), withTail(1))).toBe(10);
  expect(p99Ratio([], withTail(1))).toBeNaN();
});
