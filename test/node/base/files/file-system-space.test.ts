import { statfsSync } from "node:fs";
import { expect, test } from "vitest";
import { measureFileSystem } from "../../../../node/base/files/file-system-space.ts";

test.each([
  ["a mount of Docker Desktop", { bsize: 1024 * 1024, frsize: 4096 }],
  ["a file system that reports no fragment size", { bsize: 4096, frsize: 0 }],
])("disk space is computed with the file system's own block size: %s", (_, sizes) => {
  const space = measureFileSystem("/data", () => ({ ...sizes, blocks: 1000, bavail: 10 }));
  expect(space).toEqual({ sizeBytes: 4_096_000, availableBytes: 40_960 });
});

test("statfs of this Node.js version reports the fragment size", () => {
  expect(statfsSync(import.meta.dirname).frsize).toBeGreaterThan(0);
});
