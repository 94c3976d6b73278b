import { expect, test } from "vitest";
import { compareDocuments } from "../../../migrate/compare/document-comparison.ts";

function compare(source: string, target: string, keepsOrder = false) {
  return compareDocuments({ source: Buffer.from(source), target: Buffer.from(target) }, { keepsOrder });
}

test.each([
  ["[1.0,1e2,-0,0.10,1e30]", "[1, 100.0, 0, 0.1, 1000000000000000000000000000000]"],
  ['{"é":"\\/"}', '{"\\u00e9":"/"}'],
  ['{"b":{"y":[],"x":{}},"a":1}', '{"a":1,"b":{"x":{},"y":[]}}'],
])("the JSON documents %s and %s compare as equal", (source, target) => {
  expect([compare(source, target), compare(target, source)]).toEqual([undefined, undefined]);
});

test.each([
  ["9007199254740993", "9007199254740992", "$"],
  ["9007199254740993", "9007199254740992.0", "$"],
  ["1", '"1"', "$"],
  ["null", "false", "$"],
  ["[]", "{}", "$"],
  ["[]", "[0]", "$[0]"],
  ["[1,[2]]", "[1,[2,3]]", "$[1][1]"],
  ["{}", '{"a":1}', "$.a"],
  ['{"c":1,"a":1}', '{"a":1,"b":1,"c":1}', "$.b"],
  ['{"a b":{"c":"x"}}', '{"a b":{"c":"y"}}', '$["a b"].c'],
])("the JSON documents %s and %s differ at the path %s", (source, target, path) => {
  const found = [compare(source, target), compare(target, source)];
  expect(found.map((difference) => String(difference?.element?.head))).toEqual([path, path]);
});

test("a JSON comparison describes a missing member, a different type, a different member order and invalid JSON", () => {
  expect(compare('{"a":1}', "{}")?.text).toBe('path "$.a" is 1 in the source, missing in the target');
  expect(compare('"1"', "[]")?.text).toBe('path "$" is "1" in the source, an array in the target');
  expect(compare('[{"a":1,"b":2}]', '[{"b":2,"a":1}]', true)?.text).toBe(
    'path "$[0]" has its members in another order',
  );
  expect(() => compare("1", "{")).toThrow("the target's JSON document cannot be read");
});
