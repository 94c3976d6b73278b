import { expect, test } from "vitest";
import { drawByWeight } from "../../../node/base/weighted-draw.ts";

test("each index gets its share of the random numbers, and one without weight gets none", () => {
  const randoms = [0, 0.24, 0.25, 0.5, 1 - 2 ** -53];
  expect(randoms.map((random) => drawByWeight([0, 1, 0, 3, 0], random))).toEqual([1, 1, 3, 3, 3]);
});

test("nothing is drawn without any weight", () => {
  expect([drawByWeight([], 0.5), drawByWeight([0, 0], 0)]).toEqual([undefined, undefined]);
});
