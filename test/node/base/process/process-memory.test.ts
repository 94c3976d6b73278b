import { expect, test, vi } from "vitest";
import { measureAnonymousBytes, measureMemory } from "../../../../node/base/process/process-memory.ts";

test("what cannot be measured now is what was measured last", () => {
  const before = measureMemory();
  expect(before.rss).toBeGreaterThan(before.heapUsed);
  const failing = vi.spyOn(process, "memoryUsage").mockImplementation(() => {
    throw Object.assign(new Error("too many open files"), { code: "EMFILE" });
  });
  expect(measureMemory()).toEqual(before);
  failing.mockRestore();
});

test("the memory that the kernel cannot take back is a part of all", () => {
  expect(measureAnonymousBytes()).toBeGreaterThan(1_000_000);
});
