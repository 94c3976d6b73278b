import { expect, test } from "vitest";
import { cacheBytesFor, memoryLimitFor } from "../../../../node/base/process/memory-limit.ts";

const MIB = 1024 * 1024;

test("cacheBytesFor is the inverse of memoryLimitFor", () => {
  expect(memoryLimitFor(256 * MIB)).toBe(640 * MIB);
  for (const cacheMib of [4, 5, 21, 100, 255, 256, 257, 1000, 4096, 300_000]) {
    expect(cacheBytesFor(memoryLimitFor(cacheMib * MIB))).toBe(cacheMib * MIB);
  }
});

test("the cache size starts at 4 MiB and never shrinks as the memory limit grows", () => {
  expect(cacheBytesFor(50 * MIB)).toBe(4 * MIB);
  let before = 0;
  for (let limitMib = 100; limitMib < 3000; limitMib += 50) {
    const cacheBytes = cacheBytesFor(limitMib * MIB);
    expect(cacheBytes).toBeGreaterThanOrEqual(before);
    before = cacheBytes;
  }
});
