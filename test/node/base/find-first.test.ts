import { expect, test } from "vitest";
import { findFirst } from "../../../node/base/find-first.ts";

test("finds the first index that holds, within the bounds", () => {
  const found = [0, 2, 3, 6, 7, 9].map((least) => findFirst(2, 7, (index) => index >= least));
  expect(found).toEqual([2, 2, 3, 6, 7, 7]);
  expect(findFirst(4, 4, () => true)).toBe(4);
});
