import { expect, test, vi } from "vitest";
import { measureAnonymousBytes, measureMemory } from "../../../../node/base/process/process-memory.ts";

test("measureMemory returns the previous measurement if process.memoryUsage throws", () => {
  const before = measureMemory();
  expect(before.rss).toBeGreaterThan(before.heapUsed);
  const failing = vi.spyOn(process, "memoryUsage").mockImplementation(() => {
    throw Object.assign(new Error("too many open files"), { code: "EMFILE" });
  });
  expect(measureMemory()).toEqual(before);
  failing.mockRestore();
});

test("measureAnonymousBytes reports more than 1 MB for a running process", () => {
  expect(measureAnonymousBytes()).toBeGreaterThan(1_000_000);
});
