import { expect, test } from "vitest";
import { crc64 } from "../../../../node/base/bytes/crc64.ts";

test("crc64 returns the standard check value for a range in the middle of a buffer", () => {
  expect(crc64(Buffer.from("#123456789#"), 1, 10)).toBe(0xe9c6d914c4b8d9can);
  expect(crc64(Buffer.from("#"), 1, 1)).toBe(0n);
});
