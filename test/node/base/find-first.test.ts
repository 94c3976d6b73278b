import { expect, test } from "vitest";
import { findFirst } from "../../../node/base/find-first.ts";

test("findFirst returns the first index in the range that satisfies the predicate, or the range's end", () => {
  const found = [0, 2, 3, 6, 7, 9].map((least) => findFirst(2, 7, (index) => index >= least));
  expect(found).toEqual([2, 2, 3, 6, 7, 7]);
  expect(findFirst(4, 4, () => true)).toBe(4);
});
