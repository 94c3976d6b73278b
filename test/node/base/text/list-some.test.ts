import { expect, test } from "vitest";
import { listSome } from "../../../../node/base/text/list-some.ts";

test.each([
  ["", {}, ""],
  ["abcde", {}, "a, b, c, d, e"],
  ["abcdefg", {}, "a, b, c, d, e and 2 more"],
  ["ab", { count: 9 }, "a, b and 7 more"],
  ["abc", { max: 2, separator: "; ", more: "more nodes" }, "a; b and 1 more nodes"],
])("listSome formats the names %j with the options %j", (names, options, text) => {
  expect(listSome([...names], options)).toBe(text);
});
