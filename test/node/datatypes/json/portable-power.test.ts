import { expect, test } from "vitest";
import { power } from "../../../../node/datatypes/json/portable-power.ts";

test.each([
  [2, -1, 0.5],
  [9, 0.5, 3],
  [-2, 3, -8],
  [-2, -2, 0.25],
  [-8, 0.5, Number.NaN],
  [0, -1, Number.POSITIVE_INFINITY],
  [-0, 3, -0],
  [0, 0, 1],
  [1, 1e308, 1],
  [2, 5e-324, 1],
  [2, 1024, Number.POSITIVE_INFINITY],
  [2, -1074, 5e-324],
  [2, -1075, 0],
  [5e-324, 0.5, Math.sqrt(5e-324)],
  [1.5, -1e300, 0],
  [Number.MAX_VALUE, 1, Number.MAX_VALUE],
])("%d to the power of %d is %d", (base, exponent, expected) => {
  expect(power(base, exponent)).toBe(expected);
});

test("power() returns the correctly rounded double", () => {
  for (let n = 1; n <= 200; n++) {
    const x = n * n * 0.0137;
    expect([power(x, 0.5), power(x, 2), power(x, -1)]).toEqual([Math.sqrt(x), x * x, 1 / x]);
    // The powers include 3^34, which lies exactly halfway between two doubles.
    expect(power(3, n)).toBe(Number(3n ** BigInt(n)));
  }
});
