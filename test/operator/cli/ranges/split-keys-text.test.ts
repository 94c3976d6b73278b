import * as fc from "fast-check";
import { expect, test } from "vitest";
import { parse } from "yaml";
import { formatSplitKeys, formatVisibleJson } from "../../../../operator/cli/ranges/split-keys-text.ts";
import { budget } from "../../../support/random-budget.ts";

const TRICKY = [
  "no",
  "0x10",
  "~",
  "- a: b #c",
  '"',
  "\\",
  "\n",
  "\0",
  "\x1b[2J",
  "\x7f",
  "\x85",
  "\u2028",
  "\u202e",
  "\ufeff",
  "\u{e0041}",
];

test("any split keys round-trip through YAML and JSON, with invisible characters escaped", async () => {
  const character = fc
    .oneof(fc.nat(0xd7ff), fc.integer({ min: 0xe000, max: 0x10ffff }))
    .map((code) => String.fromCodePoint(code));
  const key = fc.string({ unit: fc.oneof(character, fc.constantFrom(...TRICKY)), minLength: 1 });
  const property = fc.property(fc.array(key, { minLength: 1, maxLength: 4 }), (splitKeys) => {
    const [yaml, json] = [formatSplitKeys(splitKeys), formatVisibleJson(splitKeys)];
    for (const version of ["1.1", "1.2"] as const)
      expect(parse(yaml, { version })).toEqual({ spec: { distribution: "Range", splitKeys } });
    expect(JSON.parse(json)).toEqual(splitKeys);
    expect(yaml.split("\n")).toHaveLength(splitKeys.length + 4);
    expect((yaml + json).replaceAll(/[ \n]/g, "")).not.toMatch(/[\p{C}\p{Z}]/u);
  });
  await fc.assert(property, { numRuns: budget(100) });
});
