import { expect, test } from "vitest";
import { Prng } from "../../../node/base/prng.ts";
import { finishSteps, isPauseDue, PAUSE_BYTES, sortIndexes } from "../../../node/base/steps.ts";

test.each([0, 1, 512, 513, 1024, 1500, 5000])(
  "sortIndexes makes fewer than 5000 comparisons between yields: %i numbers",
  (count) => {
    const random = new Prng(count);
    const values = Array.from({ length: count }, () => random.nextBelow(100));
    const compare = (a: number, b: number) => (values[a] as number) - (values[b] as number) || a - b;
    let comparisons = 0;
    const counting = sortIndexes(count, (a, b) => {
      comparisons++;
      return compare(a, b);
    });
    for (const _ of counting) {
      expect(comparisons).toBeLessThan(5000);
      comparisons = 0;
    }
    expect([...finishSteps(sortIndexes(count, compare))]).toEqual([...values.keys()].sort(compare));
  },
);

test("a pause is due after 64 small elements, or after one large element", () => {
  expect(isPauseDue(PAUSE_BYTES)).toBe(true);
  expect(Array.from({ length: 64 }, () => isPauseDue()).indexOf(true)).toBe(63);
});
