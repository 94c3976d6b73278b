import { expect, test } from "vitest";
import { drawByWeight } from "../../../node/base/weighted-draw.ts";

test("drawByWeight picks each index in proportion to its weight", () => {
  const randoms = [0, 0.24, 0.25, 0.5, 1 - 2 ** -53];
  expect(randoms.map((random) => drawByWeight([0, 1, 0, 3, 0], random))).toEqual([1, 1, 3, 3, 3]);
});

test("drawByWeight returns undefined if no weight is positive", () => {
  expect([drawByWeight([], 0.5), drawByWeight([0, 0], 0)]).toEqual([undefined, undefined]);
});
