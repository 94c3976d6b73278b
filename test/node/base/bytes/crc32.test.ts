import { createHash } from "node:crypto";
import { crc32 as zlibCrc32 } from "node:zlib";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { crc32, crc32InView, joinCrc32 } from "../../../../node/base/bytes/crc32.ts";
import { FOLD_FROM_BYTES } from "../../../../node/base/bytes/crc32-fold.ts";

test("crc32 matches zlib for any byte range, computed at once or in two parts", async () => {
  const bytes = fc.uint8Array({ maxLength: 1200 });
  await fc.assert(
    fc.property(bytes, fc.nat(), fc.nat(), (data, a, b) => {
      const start = data.length === 0 ? 0 : a % data.length;
      const end = start + (b % (data.length - start + 1));
      const expected = zlibCrc32(data.subarray(start, end));
      expect(crc32(data, start, end)).toBe(expected);
      expect(crc32InView(new DataView(data.buffer, data.byteOffset + start), 0, end - start)).toBe(expected);
      const middle = (start + end) >>> 1;
      expect(crc32(data, middle, end, crc32(data, start, middle))).toBe(expected);
    }),
  );
});

test("crc32 matches zlib for long ranges that end near word and block boundaries", async () => {
  const data = createHash("shake256", { outputLength: 300_000 }).digest();
  const nearBlockEnd = fc.tuple(fc.nat(7), fc.nat(40)).map(([blocks, bytes]) => 32_768 * blocks + 4800 + bytes - 20);
  const length = fc.oneof(nearBlockEnd, fc.integer({ min: FOLD_FROM_BYTES - 20, max: 290_000 }));
  await fc.assert(
    fc.property(fc.nat(1000), length, fc.nat(0xffffffff), (start, sizeBytes, seed) => {
      const part = data.subarray(start, start + sizeBytes);
      expect(crc32(data, start, start + sizeBytes, seed)).toBe(zlibCrc32(part, seed));
      expect(crc32InView(new DataView(data.buffer, data.byteOffset), start, start + sizeBytes)).toBe(zlibCrc32(part));
    }),
  );
});

test.each([0, 1, 255, 70_001, 3_000_000])(
  "joinCrc32 returns the CRC of two concatenated buffers when the second has %i bytes",
  (sizeBytes) => {
    const [first, second] = [Buffer.from("the first run"), Buffer.alloc(sizeBytes, "second")];
    expect(joinCrc32(zlibCrc32(first), zlibCrc32(second), sizeBytes)).toBe(zlibCrc32(Buffer.concat([first, second])));
  },
);
