import { expect, test } from "vitest";
import { silentLogger } from "../../../node/base/log.ts";
import { AUTOMATIC_IO_THREADS, IO_THREAD_BYTES } from "../../../node/base/process/io-threads.ts";
import { type ChosenLimits, findLimits } from "../../../node/limits/node-limits.ts";

const MIB = 1024 * 1024;
const place = { openFiles: 1024, memoryBytes: 400 * MIB };

function find(chosen: Partial<ChosenLimits>, cores = 2) {
  const warnings: unknown[] = [];
  const log = { ...silentLogger, warn: (fields: unknown) => void warnings.push(fields) };
  const limits = findLimits(
    { cacheBytes: 0, memoryBytes: 0, ioThreads: AUTOMATIC_IO_THREADS, ...chosen },
    { ...place, cores },
    log,
  );
  return { limits, warnings };
}

test("a cache that is too large for the memory limit is kept, with a warning that names the limit it needs", () => {
  expect(find({}).warnings).toEqual([]);
  const { limits, warnings } = find({ cacheBytes: 256 * MIB });
  expect(limits.memory.cacheBytes).toBe(256 * MIB);
  const reported = { option: "cacheBytes", cacheBytes: 256 * MIB, memoryLimit: 400 * MIB, neededBytes: 640 * MIB };
  expect(warnings).toEqual([reported]);
});

test("the option memoryBytes overrides the detected memory limit", () => {
  const { limits, warnings } = find({ cacheBytes: 256 * MIB, memoryBytes: 640 * MIB });
  expect([limits.memoryLimit, warnings.length]).toEqual([640 * MIB, 0]);
});

test.each([
  [{ memoryBytes: 640 * MIB }, 2.9, 0],
  [{ memoryBytes: 640 * MIB }, 3, 2],
  [{ memoryBytes: 511 * MIB }, 64, 0],
  [{ memoryBytes: 640 * MIB, ioThreads: 0 }, 64, 0],
  [{ ioThreads: 4 }, 1, 4],
])("a node with %j and %d cores has %i I/O threads", (chosen, cores, count) => {
  expect(find(chosen, cores).limits.ioThreads).toBe(count);
});

test("I/O threads reduce the memory and open-file budgets, but not the maximum command and reply sizes", () => {
  const [none, two] = [find({ memoryBytes: 640 * MIB }).limits, find({ memoryBytes: 640 * MIB }, 4).limits];
  const reservedMemtableBytes = ({ blockCacheBytes }: typeof none.memory) => 2 * blockCacheBytes;
  const sharedBytes = ({ memory }: typeof none) =>
    memory.cacheBytes + 2.5 * reservedMemtableBytes(memory) + (4 / 3) * memory.bufferBytes;
  expect((sharedBytes(none) - sharedBytes(two)) / MIB).toBeCloseTo((2 * IO_THREAD_BYTES) / MIB);
  expect(two.memory).toMatchObject({ commandBytes: none.memory.commandBytes, replyBytes: none.memory.replyBytes });
  expect(none.openFiles.clients - two.openFiles.clients).toBe(16);
});

test("the memory limit that the operator computes causes no warning, with configured or automatic I/O threads", () => {
  const cacheBytes = 256 * MIB;
  expect(find({ cacheBytes, memoryBytes: 640 * MIB }, 8).warnings).toEqual([]);
  expect(find({ cacheBytes, memoryBytes: 688 * MIB, ioThreads: 2 }).warnings).toEqual([]);
  expect(find({ cacheBytes, memoryBytes: 640 * MIB, ioThreads: 2 }).warnings).toMatchObject([
    { neededBytes: 688 * MIB },
  ]);
});
