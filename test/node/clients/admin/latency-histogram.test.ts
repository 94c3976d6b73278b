import * as fc from "fast-check";
import { expect, test } from "vitest";
import { LatencyHistogram } from "../../../../node/clients/admin/latency-histogram.ts";

function histogramOf(micros: readonly number[]): LatencyHistogram {
  const histogram = new LatencyHistogram();
  for (const one of micros) histogram.add(one / 1000);
  return histogram;
}

test("the histogram returns cumulative counts in buckets that double in size, as LATENCY HISTOGRAM needs", () => {
  expect(histogramOf([]).cumulative()).toEqual([]);
  expect(histogramOf([0, 1, 3, 3, 12, 70, 3_000_000]).cumulative()).toEqual([
    [1, 2],
    [4, 4],
    [16, 5],
    [131, 6],
    [4_294_967, 7],
  ]);
});

test("a reported percentile is never below the exact value, and at most about 25% above it", async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.integer({ min: 2, max: 100_000_000 }), { minLength: 1 }),
      fc.integer({ min: 1, max: 100 }),
      (micros, percent) => {
        const truth = micros.toSorted((a, b) => a - b)[Math.ceil((micros.length * percent) / 100) - 1] as number;
        const reported = histogramOf(micros).percentileMicros(percent);
        expect(reported).toBeGreaterThanOrEqual(truth);
        expect(reported).toBeLessThanOrEqual(1.26 * truth + 1);
      },
    ),
  );
});

test("a latency beyond the largest bucket is still counted, until a reset", () => {
  const histogram = histogramOf([1e12]);
  expect(histogram.cumulative()).toHaveLength(1);
  histogram.reset();
  expect(histogram.percentileMicros(50)).toBe(0);
});
