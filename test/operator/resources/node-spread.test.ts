import * as fc from "fast-check";
import { expect, test } from "vitest";
import { growSpread, placesToRemove, shareOut, totalOf } from "../../../operator/resources/node-spread.ts";

const zoneNames = fc.uniqueArray(fc.constantFrom("a", "b", "c", "d"), { maxLength: 4 });

test("growSpread keeps existing nodes, balances zones with new ones, and ignores the order of zones", async () => {
  await fc.assert(
    fc.property(zoneNames, fc.nat(12), fc.nat(12), (zones, first, more) => {
      const before = growSpread(new Map(), zones, first);
      const after = growSpread(before, zones.toReversed(), first + more);
      expect(totalOf(after)).toBe(first + more);
      for (const [zone, count] of before) expect(after.get(zone)).toBeGreaterThanOrEqual(count);
      const counts = [...after.values()];
      expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(1);
      expect(growSpread(new Map(), zones, first + more)).toEqual(new Map([...after].toSorted()));
    }),
  );
});

test("a scale-in first removes nodes from zones that left the spec, and then the highest ordinal of the largest zone", () => {
  const spread = new Map([
    ["a", 2],
    ["b", 3],
    ["old", 1],
  ]);
  expect(placesToRemove(spread, ["a", "b"], 5)).toEqual([{ zone: "old", ordinal: 0 }]);
  expect(placesToRemove(spread, ["a", "b", "old"], 5)).toEqual([{ zone: "b", ordinal: 2 }]);
  expect(placesToRemove(spread, ["a", "b", "old"], 6)).toEqual([]);
});

test("an added zone takes nodes from the old zones until it has at most one node fewer than the largest zone", async () => {
  const counts = fc.array(fc.integer({ min: 1, max: 9 }), { minLength: 1, maxLength: 3 });
  const addedNames = fc.uniqueArray(fc.constantFrom("a", "n", "z"), { minLength: 1 });
  await fc.assert(
    fc.property(counts, addedNames, (sizes, added) => {
      const before = new Map(sizes.map((size, i) => [`m${i}`, size]));
      const [zones, total] = [[...before.keys(), ...added], totalOf(before)];
      const shares = shareOut(before, { zones, added, total });
      const taken = added.map((zone) => [zone, shares.get(zone) ?? 0] as const);
      for (const [, count] of taken) expect(count).toBeGreaterThanOrEqual(Math.max(...shares.values()) - 1);
      const after = new Map([...before, ...taken]);
      for (const { zone, ordinal } of placesToRemove(after, zones, total)) after.set(zone, ordinal);
      expect(after).toEqual(new Map([...shares, ...taken]));
    }),
  );
});
