import { expect, test } from "vitest";
import { recommendMemoryForStubs, spareBytesForStubs } from "../../../../node/engine/stubs/stub-limit.ts";
import { memoryBudget } from "../../../../node/limits/memory.ts";

const MIB = 1024 * 1024;

function recommend(keyCount: number, limitBytes: number): number | undefined {
  const { cacheBytes } = memoryBudget(limitBytes, 0);
  const spareBytes = spareBytesForStubs(limitBytes, cacheBytes);
  return recommendMemoryForStubs(20 * keyCount, { cacheBytes, ceilingBytes: cacheBytes, spareBytes });
}

test.each([
  [4e6, 384, undefined],
  [15e6, 384, 1536],
  [10e6, 640, undefined],
  [90e6, 4096, undefined],
  [200e6, 640, 12_288],
])("the stubs of %i keys in %i MiB need the limit %s, which is then enough", (keyCount, limitMib, expectedMib) => {
  expect(recommend(keyCount, limitMib * MIB)).toBe(expectedMib && expectedMib * MIB);
  expect(recommend(keyCount, (expectedMib ?? limitMib) * MIB)).toBeUndefined();
});
