import { isUtf8 } from "node:buffer";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { findKeyBetween } from "../../../../../operator/manager/insight/core/key-between.ts";
import { budget } from "../../../../support/random-budget.ts";

const bytesOf = (text: string): string => Buffer.from(text).toString("latin1");
const EDGES = [0, 0x41, 0x7f, 0x80, 0x7ff, 0x800, 0xd7ff, 0xe000, 0xffff, 0x10000, 0x10ffff];
const character = fc.constantFrom(...EDGES).map((code) => bytesOf(String.fromCodePoint(code)));
const junk = fc.constantFrom(..."\x80\xbf\xc0\xc2\xe0\xa0\xed\xf0\xf4\x90\xff");
const tail = fc.array(fc.oneof(character, junk), { maxLength: 4 }).map((parts) => parts.join(""));
const head = fc.constantFrom(0, 0, 250, 253, 255).map((length) => "p".repeat(length));

test.each([
  ["user:42:zip", "user:43:age", "user:43"],
  ["apple", "pear", "p"],
  ["k", "k\0", "k\0"],
  ["a", bytesOf("été"), bytesOf("é")],
  ["id:A", "id:\xff\x01", "id:B"],
  ["\x7fzz", "\x80", "\x7f{"],
  ["\xff\x01", "\xff\x02", undefined],
  ["same", "same", undefined],
  [`${"p".repeat(256)}a`, `${"p".repeat(256)}b`, undefined],
])("the split key between %j and %j is %j", (lower, upper, between) => {
  expect(findKeyBetween(lower, upper)).toBe(between);
});

test("findKeyBetween returns a shortest valid split key between its bounds whenever one exists", async () => {
  const text = fc.array(character, { minLength: 1, maxLength: 3 }).map((parts) => parts.join(""));
  const property = fc.property(head, fc.tuple(tail, tail), text, (prefix, tails, other) => {
    const [lower = "", upper = ""] = tails.map((one) => prefix + one).sort();
    const found = findKeyBetween(lower, upper);
    const fits = (key: string) =>
      lower < key && key <= upper && key.length <= 256 && isUtf8(Buffer.from(key, "latin1"));
    if (found !== undefined) expect(fits(found)).toBe(true);
    const lengthOf = (key: string) => [...Buffer.from(key, "latin1").toString()].length;
    for (const witness of [prefix + other, lower + other, upper].filter(fits))
      expect(found && lengthOf(found)).toBeLessThanOrEqual(lengthOf(witness));
  });
  await fc.assert(property, { numRuns: budget(2000) });
});
