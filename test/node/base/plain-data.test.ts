import { expect, test } from "vitest";
import { dropAbsent, isSameData } from "../../../node/base/plain-data.ts";

test.each<[unknown, unknown, boolean]>([
  [{ a: 1, b: ["x"] }, { b: ["x"], a: 1 }, true],
  [{ a: undefined }, {}, true],
  [{ a: null }, {}, false],
  [{ constructor: "x" }, {}, false],
  [{ a: { b: 1 } }, { a: { b: "1" } }, false],
  [["x", "y"], ["y", "x"], false],
  [["x"], ["x", "y"], false],
  [[], {}, false],
  [null, {}, false],
])("%j and %j say the same: %s", (a, b, isSame) => {
  expect([isSameData(a, b), isSameData(b, a)]).toEqual([isSame, isSame]);
});

test("only undefined fields are dropped", () => {
  expect(dropAbsent({ a: undefined, b: null, c: 0 })).toStrictEqual({ b: null, c: 0 });
});
