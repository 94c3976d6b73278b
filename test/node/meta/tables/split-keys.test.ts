import * as fc from "fast-check";
import { expect, test } from "vitest";
import {
  findFirstKeysFault,
  findSplitKeyFault,
  firstKeysOf,
  splitKeysOf,
} from "../../../../node/meta/tables/split-keys.ts";

const numbered = (count: number) => Array.from({ length: count }, (_, index) => `${1000 + index}`);

test.each<[string, string[]]>([
  ["one key", ["g"]],
  ["the maximum of 1023 keys", numbered(1023)],
  ["256 bytes", ["é".repeat(128)]],
  ["a key that is a prefix of the next", ["a", "a\0"]],
  ["keys in UTF-8 order that are not in UTF-16 order", ["\uff5e", "\u{1f600}"]],
])("valid split keys are accepted: %s", (_what, keys) => {
  expect(findSplitKeyFault(keys)).toBeUndefined();
});

test.each<[string, string[], number | undefined]>([
  ["at least one key", [], undefined],
  ["has 1024 keys", numbered(1024), undefined],
  ["may not be empty", ["", "a"], 0],
  ["may not be empty", ["a", ""], 1],
  ["has 258 bytes", ["a", "é".repeat(129)], 1],
  ["repeats", ["a", "b", "b"], 2],
  ['must come before "a"', ["a", "Z"], 1],
  ['must come before "9"', ["9", "10"], 1],
  ["must come before", ["\u{1f600}", "\uff5e"], 1],
  ["surrogate", ["a\ud83d"], 0],
  ["surrogate", ["a", "\ude00\ud83d"], 1],
])("invalid split keys are rejected with the reason: %s (%#)", (words, keys, index) => {
  const fault = findSplitKeyFault(keys);
  expect([fault?.index, fault?.message]).toEqual([index, expect.stringContaining(words)]);
});

test("splitKeysOf recovers the split keys from the first keys, whatever the order of the slots", async () => {
  const unit = fc.constantFrom(..."\0\x7f a{é\ufeff\ufffd\u{1f600}");
  await fc.assert(
    fc.property(fc.uniqueArray(fc.string({ unit, minLength: 1 }), { minLength: 1 }), (keys) => {
      keys.sort((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
      const firstKeys = firstKeysOf(keys).toReversed();
      expect([findSplitKeyFault(keys), findFirstKeysFault(firstKeys, keys.length + 1)]).toEqual([undefined, undefined]);
      expect(splitKeysOf(firstKeys)).toEqual(keys);
    }),
  );
});
