import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { addGap, commonGaps, type Gap, isInGap, MAX_GAPS, withMissing } from "../../../../node/meta/topology/gaps.ts";

const HIGHEST = 60;
const numbers = Array.from({ length: HIGHEST + 1 }, (_, i) => i);
const inside = (gaps: readonly Gap[]) => numbers.filter((number) => isInGap(gaps, number));

const gapsArbitrary = fc
  .uniqueArray(fc.integer({ min: 0, max: HIGHEST }), { maxLength: 12 })
  .map((ends) => ends.toSorted((a, b) => a - b))
  .map((ends) => ends.flatMap((first, i): Gap[] => (i % 2 === 0 ? [[first, ends[i + 1] ?? HIGHEST]] : [])));

describe("lists of missing number ranges", () => {
  test("commonGaps returns the intersection of two lists", async () => {
    await fc.assert(
      fc.property(gapsArbitrary, gapsArbitrary, (a, b) => {
        const other = inside(b);
        expect(inside(commonGaps(a, b))).toEqual(inside(a).filter((number) => other.includes(number)));
      }),
    );
  });

  test("withMissing adds numbers and keeps the gaps sorted", async () => {
    await fc.assert(
      fc.property(gapsArbitrary, fc.shuffledSubarray(numbers), (gaps, added) => {
        const all = withMissing(gaps, added);
        expect(inside(all)).toEqual(numbers.filter((number) => isInGap(gaps, number) || added.includes(number)));
        expect(all.flat()).toEqual(all.flat().toSorted((a, b) => a - b));
      }),
    );
  });

  test("addGap ignores an empty range", () => {
    const gaps: readonly Gap[] = [[3, 5]];
    expect(addGap(gaps, 8, 7)).toBe(gaps);
    expect(addGap(gaps, 8, 8)).toEqual([
      [3, 5],
      [8, 8],
    ]);
  });

  test("beyond MAX_GAPS, the oldest gaps are merged, and no missing number is forgotten", () => {
    let gaps: readonly Gap[] = [];
    for (let at = 0; at < 3 * MAX_GAPS; at++) gaps = addGap(gaps, 10 * at, 10 * at + 3);
    expect(gaps).toHaveLength(MAX_GAPS);
    for (let at = 0; at < 3 * MAX_GAPS; at++) expect(isInGap(gaps, 10 * at + 2)).toBe(true);
    expect(isInGap(gaps, 10 * (3 * MAX_GAPS - 1) - 1)).toBe(false);
  });
});
