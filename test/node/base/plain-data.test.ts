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
])("isSameData(%j, %j) is %s", (a, b, isSame) => {
  expect([isSameData(a, b), isSameData(b, a)]).toEqual([isSame, isSame]);
});

test("dropAbsent removes undefined fields, and keeps null and 0", () => {
  expect(dropAbsent({ a: undefined, b: null, c: 0 })).toStrictEqual({ b: null, c: 0 });
});
