import { expect, test } from "vitest";
import { chooseOpenFiles, fitWriteBuffer, isWorthReopening } from "../../../../node/engine/rocksdb/tuning.ts";

const MIB = 1024 * 1024;
const tuning = { writeBufferBytes: MIB, blockCacheBytes: MIB, indexBytes: 200 * MIB, descriptors: 1000 };
/** What RocksDB makes of the option: ten less, in 64 shards that round up. */
const filesOf = (option: number) => 64 * Math.ceil((option - 10) / 64);

test.each([
  ["indexes that fit are limited by descriptors", 100, 960],
  ["indexes that do not fit are limited by memory", 1000, 192],
])("%s", (_, fileCount, openCount) => {
  const { maxOpenFiles, hasFilters } = chooseOpenFiles(tuning, {
    indexBytes: fileCount * MIB,
    fileBytes: fileCount * 64 * MIB,
  });
  expect([filesOf(maxOpenFiles), hasFilters]).toEqual([openCount, true]);
});

test("if not even the fewest open files fit, the database is reopened without filters", () => {
  const within = (indexBytes: number) =>
    chooseOpenFiles({ ...tuning, indexBytes }, { indexBytes: 400 * MIB, fileBytes: 400 * 64 * MIB });
  expect(within(70 * MIB)).toEqual({ maxOpenFiles: 20, hasFilters: true });
  expect(within(50 * MIB)).toEqual({ maxOpenFiles: 20, hasFilters: false });
  expect(isWorthReopening(within(70 * MIB), within(50 * MIB))).toBe(true);
  expect(isWorthReopening(within(50 * MIB), within(70 * MIB))).toBe(false);
});

test("a small disk gets small memtables", () => {
  expect([32, 1024, 10_240].map((diskMib) => fitWriteBuffer(64 * MIB, diskMib * MIB) / MIB)).toEqual([1, 16, 64]);
});
