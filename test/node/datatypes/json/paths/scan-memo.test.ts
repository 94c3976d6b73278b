import { expect, test } from "vitest";
import { Prng } from "../../../../../node/base/prng.ts";
import { finishSteps } from "../../../../../node/base/steps.ts";
import { measureWithMemo } from "../../../../../node/datatypes/json/paths/scan-memo.ts";
import { seeds } from "../../../../support/random-budget.ts";

const ELEMENTS = [1, 'a "[quoted],\\', [], [1, 2], { a: [1, { "b,": "]" }] }, "\\".repeat(300), "x".repeat(20_000)];

test.each(seeds({ first: 1, count: 5 }))(
  "a memoized scan finds a JSON array's end and length after edits anywhere in it, seed %i",
  (seed) => {
    const random = new Prng(seed);
    const draw = () => ELEMENTS[random.nextBelow(ELEMENTS.length - (random.nextBelow(50) > 0 ? 1 : 0))];
    const first = Array.from({ length: 1500 }, draw);
    const arrays = [first, [...first]];
    for (let step = 0; step < 100; step++) {
      const array = arrays[random.nextBelow(2)] as unknown[];
      const at = random.nextBelow(2) === 0 ? array.length : random.nextBelow(array.length);
      array.splice(at, random.nextBelow(3), ...Array.from({ length: random.nextBelow(3) }, draw));
      const before = `["${"y".repeat(random.nextBelow(9))}",`;
      const text = Buffer.from(`${before}${JSON.stringify(array)},2]`);
      const extent = finishSteps(measureWithMemo(text, before.length));
      expect(extent).toEqual({ end: text.length - 3, childCount: array.length });
    }
  },
);

test("after an append, only the end of the array is scanned", () => {
  const countPauses = (length: number) =>
    [...measureWithMemo(Buffer.from(JSON.stringify(Array(length).fill("an element"))), 0)].length;
  const cold = countPauses(100_000);
  expect(countPauses(100_001)).toBeLessThan(cold / 10);
});
