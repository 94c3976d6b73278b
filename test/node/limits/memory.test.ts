import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { memoryBudget } from "../../../node/limits/memory.ts";
import { transactionLimitBytes } from "../../../node/resp/transaction-limit.ts";

const MIB = 1024 * 1024;

test("a small memory limit gives a small cache, small memtables and a low maximum command size", () => {
  const { cacheBytes, memtableBytes, commandBytes } = memoryBudget(200 * MIB, 0);
  expect(cacheBytes).toBe(13 * MIB);
  expect(memtableBytes / MIB).toBeCloseTo(6.1);
  expect(commandBytes).toBeLessThan(10 * MIB);
});

test("a large or missing memory limit gives the full default sizes, and no larger cache", () => {
  const large = memoryBudget(16 * 1024 * MIB, 0);
  expect(large).toMatchObject({ cacheBytes: 256 * MIB, memtableBytes: 64 * MIB, blockCacheBytes: 8 * MIB });
  expect([large.commandBytes, large.replyBytes]).toEqual([1024 * MIB, 1024 * MIB]);
  expect(memoryBudget(16 * 1024 * MIB, 32 * MIB)).toMatchObject({
    memtableBytes: 16 * MIB,
    blockCacheBytes: 8 * MIB,
  });
  expect(memoryBudget(Number.POSITIVE_INFINITY, 0)).toMatchObject({ cacheBytes: 256 * MIB, commandBytes: 1024 * MIB });
});

test.each([
  [0, 64],
  [64, 32],
  [4, 16],
])(
  "without a memory limit, a configured cache of %d MiB gives RocksDB memtables of %d MiB",
  (cacheMib, memtableMib) => {
    expect(memoryBudget(Number.POSITIVE_INFINITY, cacheMib * MIB).memtableBytes).toBe(memtableMib * MIB);
  },
);

test("a configured cache above the memory limit is kept, and does not reduce the maximum command size", () => {
  expect(memoryBudget(200 * MIB, 256 * MIB).cacheBytes).toBe(256 * MIB);
  expect(memoryBudget(200 * MIB, 256 * MIB).commandBytes).toBe(memoryBudget(200 * MIB, 0).commandBytes);
});

test("the largest command and reply may use the memory of the cache", () => {
  const [small, large] = [memoryBudget(640 * MIB, 64 * MIB), memoryBudget(640 * MIB, 256 * MIB)];
  expect(4 * large.commandBytes).toBeGreaterThan(large.bufferBytes);
  expect(large.replyBytes).toBeGreaterThan(0.95 * small.replyBytes);
});

test("sizing.md gives the largest command, transaction and reply for each size of a node", () => {
  const page = readFileSync(new URL("../../../docs/operations/sizing.md", import.meta.url), "utf8");
  const rows = [...page.matchAll(/^\| (\d+[MG]i) \| (\d+[MG]i).*? \| .*? \| (.*) \|$/gm)];
  const bytesOf = (size = "") => Number.parseInt(size, 10) * (size.endsWith("Gi") ? 1024 * MIB : MIB);
  const textOf = (bytes: number) => (bytes === 1024 * MIB ? "1 GiB" : `${Math.floor(bytes / 1e6)} MB`);
  expect(rows.length).toBeGreaterThan(5);
  for (const [, cache, limit, figures] of rows) {
    const { commandBytes, replyBytes } = memoryBudget(bytesOf(limit), bytesOf(cache));
    expect(figures).toBe([commandBytes, transactionLimitBytes(commandBytes), replyBytes].map(textOf).join(" | "));
  }
});

test("the budgets for the cache, the memtables and clients together stay within the memory limit", () => {
  for (let limitMib = 170; limitMib < 20_000; limitMib = Math.ceil(1.2 * limitMib)) {
    const { cacheBytes, memtableBytes, clientBytes } = memoryBudget(limitMib * MIB, 0);
    expect(cacheBytes + 2.5 * memtableBytes + clientBytes, `${limitMib} MiB`).toBeLessThan((limitMib - 110) * MIB);
  }
});
