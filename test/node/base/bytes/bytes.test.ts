import * as fc from "fast-check";
import { expect, test } from "vitest";
import { readU32, readU64, writeU32, writeU64 } from "../../../../node/base/bytes/bytes.ts";

test("the 32-bit and 64-bit readers and writers agree with Buffer's big-endian methods", async () => {
  await fc.assert(
    fc.property(fc.maxSafeNat(), fc.nat(0xffffffff), (wide, narrow) => {
      const buf = Buffer.alloc(12);
      expect(writeU64(buf, 0, wide)).toBe(8);
      expect(writeU32(buf, 8, narrow)).toBe(12);
      expect(buf.readBigUInt64BE(0)).toBe(BigInt(wide));
      expect(buf.readUInt32BE(8)).toBe(narrow);
      expect(readU64(buf, 0)).toBe(wide);
      expect(readU32(buf, 8)).toBe(narrow);
    }),
  );
});

test("readU64 and writeU64 reject values that are not safe, non-negative integers", () => {
  const buf = Buffer.alloc(8, 0xff);
  expect(() => readU64(buf, 0)).toThrow("safe whole number");
  expect(() => writeU64(buf, 0, -1)).toThrow("safe whole number");
  expect(() => writeU64(buf, 0, 1.5)).toThrow("safe whole number");
});
