import { expect, test } from "vitest";
import { Prng } from "../../../../node/base/prng.ts";
import { drawSlots } from "../../../../node/quota/core/slot-draws.ts";

const sum = (numbers: readonly number[]) => numbers.reduce((total, one) => total + one, 0);

function drawMany(keyCounts: readonly number[], areRanges: boolean): number[][] {
  const random = new Prng(1);
  return Array.from({ length: 1000 }, () => drawSlots(keyCounts, areRanges, random));
}

test.each([false, true])(
  "keys in small and large slots are equally likely to be sampled (Range table: %s)",
  (areRanges) => {
    const keyCounts = [20_000, 2000, ...Array.from({ length: 40 }, () => 5)];
    const samples = drawMany(keyCounts, areRanges);
    const chanceOf = (from: number, to: number) =>
      sum(samples.map((counts) => sum(counts.slice(from, to)))) / sum(keyCounts.slice(from, to));
    expect(chanceOf(1, 2) / chanceOf(0, 1)).toBeCloseTo(1, 0.5);
    expect(chanceOf(2, 42) / chanceOf(0, 1)).toBeCloseTo(1, 0.5);
  },
);

test.each([
  [1600, 100],
  [100, 100],
  [5000, 1000],
])("a slot of %i keys gets its fair share of every sample, even among %i single-key slots", (keyCount, slotCount) => {
  const samples = drawMany([keyCount, ...Array.from({ length: slotCount }, () => 1)], false);
  const shares = samples.map((counts) => (counts[0] as number) / sum(counts));
  expect(Math.min(...shares)).toBeGreaterThan((0.9 * keyCount) / (keyCount + slotCount));
});

test("if there are only a few keys, the sample includes each of them once", () => {
  expect(drawSlots([3, 200, 1], true, new Prng(1))).toEqual([3, 200, 1]);
  expect(drawSlots([], true, new Prng(1))).toEqual([]);
});

test("a sample of a Range table almost always includes one of any three of its ten ranges", () => {
  const keyCounts = Array.from({ length: 10 }, () => 10_000);
  const countMisses = (areRanges: boolean) =>
    drawMany(keyCounts, areRanges).filter((counts) => sum(counts.slice(0, 3)) === 0).length;
  expect(countMisses(true)).toBeLessThan(10);
  expect(countMisses(false)).toBeGreaterThan(50);
});
