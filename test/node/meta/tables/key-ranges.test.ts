/** Compares the key lookup of a Range table with a linear search through the first keys of all its ranges. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { hashLayout, layoutOf, slotOf, slotOfPrefix, slotsBetween } from "../../../../node/meta/slot.ts";
import { endOfPrefix, KeyRanges } from "../../../../node/meta/tables/key-ranges.ts";
import { firstKeysOf, MAX_SPLIT_KEYS } from "../../../../node/meta/tables/split-keys.ts";
import { budget } from "../../../support/random-budget.ts";

/** Generates keys from only six byte values, so that they share prefixes. The values include both sides of the sign bit. */
const keys = fc
  .array(fc.constantFrom(0, 1, 0x7f, 0x80, 0xfe, 0xff), { maxLength: 4 })
  .map((bytes): Buffer => Buffer.from(bytes));
const firstKeyLists = fc
  .uniqueArray(keys, { selector: (key) => key.toString("hex"), maxLength: 40, size: "max" })
  .map((list) => [Buffer.alloc(0), ...list.filter((key) => key.length > 0)])
  .chain((list) => fc.shuffledSubarray(list, { minLength: list.length }));
const RUNS = { numRuns: budget(300) };

function layoutFrom(firstKeys: readonly Buffer[]) {
  return layoutOf({ slots: firstKeys.length, firstKeys: firstKeys.map((key) => key.toString("base64")) });
}

function searchSlot(firstKeys: readonly Buffer[], key: Buffer): number {
  const notAbove = firstKeys.filter((first) => first.compare(key) <= 0);
  return firstKeys.indexOf(notAbove.sort(Buffer.compare).at(-1) as Buffer);
}

/** Returns the slots that a key interval overlaps: the slot of `from`, and each slot whose first key is in the interval. */
function searchSlots(firstKeys: readonly Buffer[], from: Buffer, isWithin: (key: Buffer) => boolean): number[] {
  const met = [from, ...firstKeys].filter(isWithin).sort(Buffer.compare);
  return [...new Set(met.map((key) => searchSlot(firstKeys, key)))];
}

const hasPrefix = (key: Buffer, prefix: Buffer) => key.subarray(0, prefix.length).equals(prefix);

test("a key belongs to the slot with the greatest first key that is less than or equal to it", async () => {
  await fc.assert(
    fc.property(firstKeyLists, fc.array(keys), keys, (firstKeys, others, frame) => {
      const layout = layoutFrom(firstKeys);
      const all = [...firstKeys, ...others];
      const find = (key: Buffer) =>
        slotOf(Buffer.concat([frame, key, frame]), frame.length, frame.length + key.length, layout);
      expect(all.map(find)).toEqual(all.map((key) => searchSlot(firstKeys, key)));
    }),
    RUNS,
  );
});

test("each range ends where the next range begins", async () => {
  await fc.assert(
    fc.property(firstKeyLists, (firstKeys) => {
      const ranges = new KeyRanges(firstKeys);
      const sorted = firstKeys.toSorted(Buffer.compare);
      const ranks = firstKeys.map((key) => sorted.indexOf(key));
      expect(firstKeys.map((_, slot) => ranges.rangeOf(slot))).toEqual(
        ranks.map((rank, slot) => ({ slot, firstKey: sorted[rank], endKey: sorted[rank + 1] })),
      );
    }),
    { numRuns: budget(30) },
  );
});

test("slotsBetween returns the slots that overlap a half-open interval, in key order", async () => {
  await fc.assert(
    fc.property(firstKeyLists, keys, fc.option(keys, { nil: undefined }), (firstKeys, from, to) => {
      const isWithin = (key: Buffer) => key.compare(from) >= 0 && (to === undefined || key.compare(to) < 0);
      expect(slotsBetween(layoutFrom(firstKeys), from, to)).toEqual(searchSlots(firstKeys, from, isWithin));
    }),
    RUNS,
  );
});

test("slotOfPrefix returns a slot only if all keys with the prefix belong to it", async () => {
  await fc.assert(
    fc.property(firstKeyLists, keys, (firstKeys, prefix) => {
      const layout = layoutFrom(firstKeys);
      const met = searchSlots(firstKeys, prefix, (key) => hasPrefix(key, prefix));
      expect(slotsBetween(layout, prefix, endOfPrefix(prefix))).toEqual(met);
      expect(slotOfPrefix(layout, prefix)).toBe(met.length === 1 ? met[0] : undefined);
    }),
    RUNS,
  );
});

test("a key is in [prefix, endOfPrefix(prefix)) exactly if it starts with the prefix", async () => {
  await fc.assert(
    fc.property(keys, keys, keys, (prefix, other, tail) => {
      const end = endOfPrefix(prefix);
      for (const key of [other, Buffer.concat([prefix, tail])]) {
        expect(key.compare(prefix) >= 0 && (end === undefined || key.compare(end) < 0)).toBe(hasPrefix(key, prefix));
      }
    }),
    RUNS,
  );
});

test("each split key maps to its own slot, even at the maximum number and length of split keys", () => {
  const splitKeys = Array.from({ length: MAX_SPLIT_KEYS }, (_, i) => String(i + 1).padStart(256, "0"));
  const layout = layoutOf({ slots: MAX_SPLIT_KEYS + 1, firstKeys: firstKeysOf(splitKeys) });
  const found = splitKeys.map((key) => slotOf(Buffer.from(key), 0, key.length, layout));
  expect(found).toEqual(splitKeys.map((_, i) => i + 1));
});

test("KeyRanges rejects first keys that lack the empty key or contain a duplicate", () => {
  expect(() => new KeyRanges([Buffer.from("a")])).toThrow("empty key");
  expect(() => new KeyRanges(["", "a", "a"].map((key) => Buffer.from(key)))).toThrow("same key");
});

test("in a hashed table, a prefix maps to one slot only if it contains a complete hash tag", () => {
  const layout = hashLayout(4);
  const find = (prefix: string) => slotOfPrefix(layout, Buffer.from(prefix));
  expect(find("x{a}y")).toBe(slotOf(Buffer.from("a"), 0, 1, layout));
  for (const prefix of ["", "a", "{a", "{}{a}"]) expect(find(prefix)).toBeUndefined();
  expect(slotsBetween(layout, Buffer.from("a"), Buffer.from("b"))).toEqual([0, 1, 2, 3]);
});
