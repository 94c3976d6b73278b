import assert from "node:assert/strict";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import {
  bytesOf,
  END,
  type KeySearch,
  type OrderedScan,
  readOrderedScan,
  slotInTransaction,
  slotsOfSearch,
} from "../../../../node/commands/keys/key-search.ts";
import { commandNamed } from "../../../../node/commands/registry.ts";
import { ALL_SLOTS, NO_KEYS, type TableReach, UNCLEAR_KEYS } from "../../../../node/commands/table/key-slots.ts";
import { matchesAll, matchesGlob } from "../../../../node/datatypes/glob.ts";
import { hashLayout, slotOf } from "../../../../node/meta/slot.ts";
import { KeyRanges } from "../../../../node/meta/tables/key-ranges.ts";
import { budget } from "../../../support/random-budget.ts";

const HASHED: TableReach = { ...hashLayout(64), hasOrderedKeys: true, isTogether: false };
/** A Range table whose slot numbers are not in key order. */
const RANGED: TableReach = { ...HASHED, slots: 4, ranges: new KeyRanges(["b", "", "{", "ab"].map(bytesOf)) };

const argvOf = (words: readonly string[]) => Argv.join(words.map(bytesOf));
const commandOf = (words: readonly string[]) => commandNamed((words[0] as string).toLowerCase());
const read = (words: readonly string[], reach = HASHED) => readOrderedScan(commandOf(words), argvOf(words), reach);
const searchOf = (...words: string[]) => (read(words) as OrderedScan).search;
const rangeOf = (buf: Buffer) => ({ buf, start: 0, end: buf.length });
const slotOfKey = (key: string, reach: TableReach) => slotOf(bytesOf(key), 0, key.length, reach);

function matches(pattern: string, key: string): boolean {
  return matchesAll(rangeOf(bytesOf(pattern))) || matchesGlob(rangeOf(bytesOf(pattern)), rangeOf(bytesOf(key)));
}

function finds({ low, high, pattern }: KeySearch, key: string): boolean {
  return key >= low && key < high && (pattern === undefined || matches(pattern.toString("latin1"), key));
}

/** Checks that the search finds `key` if and only if `isWanted`, and that it then also visits the key's slot. */
function check(search: KeySearch, key: string, isWanted: boolean): void {
  assert.equal(finds(search, key), isWanted, JSON.stringify(key));
  if (!isWanted) return;
  for (const reach of [HASHED, RANGED]) assert.ok(slotsOfSearch(reach, search).includes(slotOfKey(key, reach)));
}

const textOf = (parts: readonly string[], maxLength: number) =>
  fc.array(fc.constantFrom(...parts), { maxLength }).map((all) => all.join(""));
const LETTERS = ["a", "b", "\xff", "\0", "{a}", "{", "}", "~"];
const patterns = textOf([...LETTERS, "*", "*", "?", "\\", "\\*", "[", "]", "[a-b]"], 4);
const names = textOf([...LETTERS, "*", "\\", "["], 3);
/** Derives keys from the patterns and bounds in `texts`, because random keys would hardly ever match them. */
const keysNear = (texts: readonly string[], ends: readonly string[]) =>
  texts
    .flatMap((text) => [text, text.replace(/[*?\\]/g, ""), text.replace(/\\(.)/gs, "$1"), text.slice(0, -1), ""])
    .flatMap((start) => ["", ...ends].map((end) => start + end));

test("the index search for a KEYS pattern finds exactly the matching keys", async () => {
  await fc.assert(
    fc.property(patterns, fc.array(names, { minLength: 4, maxLength: 4 }), (pattern, ends) => {
      const search = searchOf("KEYS", pattern);
      for (const key of keysNear([pattern], ends)) check(search, key, matches(pattern, key));
    }),
    { numRuns: budget(300) },
  );
});

test("the index search for a range scan finds exactly the matching keys within its bounds", async () => {
  await fc.assert(
    fc.property(
      fc.tuple(names, names, names),
      fc.oneof(patterns, fc.constant("*")),
      fc.boolean(),
      (texts, pattern, isReverse) => {
        const [low, high] = texts.slice(0, 2).sort() as [string, string];
        const bounds = isReverse ? ["PKRSCANRANGE", "set", high, low] : ["PKSCANRANGE", "set", low, high];
        const search = searchOf(...bounds, "MATCH", pattern);
        for (const key of keysNear([pattern, low, high], [texts[2], "\0"])) {
          check(search, key, key >= low && (high === "" || key <= high) && matches(pattern, key));
        }
      },
    ),
    { numRuns: budget(200) },
  );
});

test.each([
  ["user:*", "user:", "user;", false],
  ["a\\*b\\?*", "a*b?", "a*b@", false],
  ["a?c*", "a", "b", true],
  ["a[bc]", "a", "b", true],
  ["abc", "abc", "abc\0", false],
  ["a\\", "a\\", "a\\\0", false],
  ["", "", "\0", false],
  ["a\xff\xff*", "a\xff\xff", "b", false],
  ["\xff*", "\xff", END, false],
  ["*", "", END, false],
  ["*a", "", END, true],
])("the pattern %j reads the ordered index from %j up to %j", (pattern, low, high, isMatched) => {
  const search = searchOf("KEYS", pattern);
  expect([search.low, search.high, search.pattern !== undefined]).toEqual([low, high, isMatched]);
});

test("bounds and prefixes above the maximum key length are truncated without changing the result", () => {
  const longest = "k".repeat(65_535);
  const huge = longest.repeat(3);
  expect(searchOf("KEYS", `${huge}*`).low).toHaveLength(65_536);
  expect([`${huge}*`, `${longest}*`, longest].map((one) => finds(searchOf("KEYS", one), longest))).toEqual([
    false,
    true,
    true,
  ]);
  expect(finds(searchOf("PKSCANRANGE", "set", huge, ""), longest)).toBe(false);
  expect(finds(searchOf("PKSCANRANGE", "set", "", huge), longest)).toBe(true);
});

test("the ordered index is not used for SCAN without a prefix, for non-scan commands, or without ordered keys", () => {
  for (const line of ["SCAN 0", "SCAN 0 MATCH *", "SCAN 0 MATCH ?a*", "SCAN 0 MATCH a* MATCH *", "DBSIZE", "MGET a"]) {
    expect(read(line.split(" ")), line).toBeUndefined();
  }
  expect(read(["KEYS", "a*"], { ...HASHED, hasOrderedKeys: false })).toBeUndefined();
  expect(read("SCAN 0 MATCH a* COUNT 7".split(" "))).toMatchObject({ kind: "scan", count: 7, cursor: 0 });
  expect(read("SCAN x MATCH a*".split(" "))).toBe("ERR invalid cursor");
});

test("a search visits the slots of a Range table in key order, or in reverse for a reverse scan", () => {
  expect(slotsOfSearch(RANGED, searchOf("KEYS", "a*"))).toEqual([1, 3]);
  expect(slotsOfSearch(RANGED, searchOf("PKRSCANRANGE", "set", "b", ""))).toEqual([0, 3, 1]);
  expect(slotsOfSearch(RANGED, searchOf("SCANX", "set", "", "MATCH", "c*"))).toEqual([0]);
});

test.each([
  ["KEYS x{a}*", HASHED, slotOfKey("{a}", HASHED)],
  ["SCAN 0 MATCH {a}:?", HASHED, slotOfKey("{a}", HASHED)],
  ["PKSCANRANGE set {a}1 {a}9", HASHED, slotOfKey("{a}", HASHED)],
  ["KEYS plain", HASHED, slotOfKey("plain", HASHED)],
  ["PKSCANRANGE set {a}1 {b}", HASHED, ALL_SLOTS],
  ["KEYS {a*", HASHED, ALL_SLOTS],
  ["KEYS {}*", HASHED, ALL_SLOTS],
  ["KEYS {a}*", { ...HASHED, hasOrderedKeys: false }, ALL_SLOTS],
  ["KEYS abc*", RANGED, 3],
  ["KEYS a*", RANGED, ALL_SLOTS],
  ["SCANX set b MATCH a*", RANGED, NO_KEYS],
  ["SCAN 0 MATCH b* COUNT 0", RANGED, UNCLEAR_KEYS],
  ["GET c", RANGED, 0],
])(
  "in a transaction, a command needs a single slot only if all keys that it can match lie in it: %s (case %#)",
  (line, reach, slot) => {
    const words = line.split(" ");
    expect(slotInTransaction(commandOf(words), argvOf(words), reach)).toBe(slot);
  },
);
