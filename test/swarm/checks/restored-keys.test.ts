import { expect, test } from "vitest";
import { checkRestoredKeys, type KeyFate, type RestoredKeys } from "./restored-keys.ts";

const valuesOf = (values: Record<string, string | null>) =>
  new Map(Object.entries({ a: "archived", b: "live", c: null, ...values }));
const RIGHT: RestoredKeys = {
  fates: new Map<string, KeyFate>([
    ["a", ["archived"]],
    ["b", ["live"]],
    ["c", [null]],
  ]),
  values: valuesOf({}),
  isLargeWhole: true,
  workKeyTtls: [600],
  output: "restored 3 keys: …\nkept 1 key that the target has",
};

test.each<[Partial<RestoredKeys>, RegExp]>([
  [{ values: valuesOf({ a: null }) }, /^a is null/],
  [{ values: valuesOf({ b: "archived" }) }, /^b is archived/],
  [{ values: valuesOf({ c: "archived" }) }, /^c is archived/],
  [{ isLargeWhole: false }, /not whole/],
  [{ workKeyTtls: [-1] }, /never expires/],
  [{ output: "restored 2 keys\nkept 2 keys" }, /counts 2,2/],
])("a wrong result of a partial restore is found: %#", (change, problem) => {
  expect(checkRestoredKeys(RIGHT)).toEqual([]);
  expect(checkRestoredKeys({ ...RIGHT, ...change })).toEqual([expect.stringMatching(problem)]);
});
