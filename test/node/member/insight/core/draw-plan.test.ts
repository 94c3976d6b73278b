import * as fc from "fast-check";
import { expect, test } from "vitest";
import { Prng } from "../../../../../node/base/prng.ts";
import { planDraw, type SlotSize, TABLE_RECORDS } from "../../../../../node/member/insight/core/draw-plan.ts";
import { MAX_SAMPLE_SLOTS } from "../../../../../node/meta/api/insight-relay.ts";
import { budget } from "../../../../support/random-budget.ts";

const UNKNOWN = { tableKeys: 0, tableBytes: 0 };
const sum = (figures: readonly number[]): number => figures.reduce((total, figure) => total + figure, 0);

test("a sampling plan puts each non-empty slot into exactly one stratum, and bounds the reads, for up to 16,384 slots", async () => {
  const slotCount = fc.constantFrom(1, 7, 1024, 1025, 16_384);
  const property = fc.property(slotCount, fc.integer({ min: 1, max: 30 }), fc.nat(), (count, bits, seed) => {
    const prng = new Prng(seed);
    const sizes = Array.from({ length: count }, (_, slot): SlotSize => {
      const keys = Math.floor(2 ** (bits * prng.nextFloat())) - 1;
      return { slot, keys, bytes: keys * Math.ceil(2 ** (16 * prng.nextFloat())) };
    });
    const { strata, reads } = planDraw(sizes, UNKNOWN, () => prng.nextFloat());
    const filled = sizes.filter(({ keys }) => keys > 0);
    expect(
      strata
        .flatMap(({ slots }) => slots)
        .sort((a, b) => a - b)
        .join(),
    ).toBe(filled.map(({ slot }) => slot).join());
    expect(sum(strata.map(({ keys }) => keys))).toBe(sum(sizes.map(({ keys }) => keys)));
    expect(strata.length).toBeLessThanOrEqual(MAX_SAMPLE_SLOTS);
    if (count <= MAX_SAMPLE_SLOTS) expect(strata.length).toBe(filled.length);
    expect(new Set(reads.map(({ slot }) => slot)).size).toBe(strata.length);
    expect(sum(reads.map(({ count }) => count))).toBeLessThan(TABLE_RECORDS + MAX_SAMPLE_SLOTS + 1);
    expect(reads.every(({ count, offset }) => count <= 512 && offset > 0 && offset < 1)).toBe(true);
  });
  await fc.assert(property, { numRuns: budget(15) });
});

test("a node samples in proportion to its share of the table, and interleaves its slots by size", () => {
  const sizes = [3, 1].map((millions, slot) => ({ slot, keys: millions * 1e6, bytes: millions * 1e8 }));
  const { reads } = planDraw(sizes, { tableKeys: 8e6, tableBytes: 8e8 }, () => 0.5);
  expect(sum(reads.map(({ count }) => count))).toBe(TABLE_RECORDS / 2);
  expect(
    reads
      .slice(0, 4)
      .map(({ slot }) => slot)
      .sort(),
  ).toEqual([0, 0, 0, 1]);
});
