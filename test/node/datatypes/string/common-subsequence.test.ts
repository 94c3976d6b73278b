import * as fc from "fast-check";
import { expect, test } from "vitest";
import { commonLength, findMatches } from "../../../../node/datatypes/string/common-subsequence.ts";

function lengthByTable(first: Buffer, second: Buffer): number {
  let row: number[] = new Array(second.length + 1).fill(0);
  for (const byte of first) {
    const next = [0];
    for (const [j, other] of second.entries()) {
      next.push(byte === other ? (row[j] as number) + 1 : Math.max(row[j + 1] as number, next[j] as number));
    }
    row = next;
  }
  return row.at(-1) as number;
}

test("the LCS matches form a common subsequence of the same length as the textbook algorithm finds", async () => {
  const text = fc.uint8Array({ max: 3, maxLength: 130, size: "max" }).map((bytes) => Buffer.from(bytes));
  await fc.assert(
    fc.property(text, text, (first, second) => {
      let [firstEnd, secondEnd, total] = [first.length, second.length, 0];
      for (const { firstStart, secondStart, length } of findMatches(first, second)) {
        expect(firstStart + length <= firstEnd && secondStart + length <= secondEnd).toBe(true);
        expect(first.compare(second, secondStart, secondStart + length, firstStart, firstStart + length)).toBe(0);
        [firstEnd, secondEnd, total] = [firstStart, secondStart, total + length];
      }
      const wanted = lengthByTable(first, second);
      expect([total, commonLength(first, second)]).toEqual([wanted, wanted]);
    }),
  );
});
