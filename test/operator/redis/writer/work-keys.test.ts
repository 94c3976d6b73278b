import * as fc from "fast-check";
import { expect, test } from "vitest";
import { redisSlotOf } from "../../../../node/meta/slot.ts";
import { KeyRanges } from "../../../../node/meta/tables/key-ranges.ts";
import { isWorkKey, workKeyOf } from "../../../../operator/redis/writer/work-keys.ts";
import { budget } from "../../../support/random-budget.ts";

/** Keys from a small alphabet, so that they often lie at the edge of a range, and one bound is often a prefix of another. */
const anyKey = fc.string({ unit: fc.constantFrom("\0", "\x01", "p", "{", "}", "\xff"), maxLength: 4 });
const bytesOf = (key: string) => Buffer.from(key, "latin1");

test("in a Range table, the work key for a key lies in that key's range, unless the range is too narrow to hold a work key", async () => {
  const property = fc.property(fc.array(anyKey, { maxLength: 30 }), anyKey, (bounds, other) => {
    const firstKeys = [...new Set([...bounds, ""])];
    const ranges = new KeyRanges(firstKeys.map(bytesOf));
    const sorted = firstKeys.toSorted();
    const firstKeyOf = (key: string) => sorted.findLast((first) => first <= key) ?? "";
    for (const key of [other, ...firstKeys]) {
      const { name, isInSlot } = workKeyOf(bytesOf(key), ranges);
      const first = firstKeyOf(key);
      const end = sorted[sorted.indexOf(first) + 1];
      expect(isInSlot).toBe(end === undefined || end !== first.padEnd(end.length, "\0"));
      if (isInSlot) expect(firstKeyOf(name.toString("latin1"))).toBe(first);
      expect([isWorkKey(name.toString("latin1")), isWorkKey(key)]).toEqual([true, false]);
    }
  });
  await fc.assert(property, { numRuns: budget(100) });
});

test("in a Hash table, the work key for a key has the same Redis hash slot as that key", () => {
  for (const key of ["", "a", "{tag}a", "{}", "\xff"].map(bytesOf)) {
    const { name } = workKeyOf(key, undefined);
    expect(redisSlotOf(name, 0, name.length)).toBe(redisSlotOf(key, 0, key.length));
  }
});

test("a user's key that merely contains pika-import is not a work key", () => {
  expect(["log:pika-import:{1}", "a\0pika-import:{1}short"].filter(isWorkKey)).toEqual([]);
});
