import { expect, test } from "vitest";
import {
  allOpenFiles,
  estimateNeed,
  fitMemtable,
  fitOpenFiles,
  reviseOpenFiles,
} from "../../../../node/engine/rocksdb/tuning.ts";

const MIB = 1024 * 1024;
const tuning = { memtableBytes: MIB, blockCacheBytes: MIB, indexBytes: 200 * MIB, descriptors: 1000 };
/** Returns how many files RocksDB keeps open for this option: it subtracts 10, and rounds up to a multiple of 64 shards. */
const filesOf = (option: number) => 64 * Math.ceil((option - 10) / 64);

/** Returns the totals of `fileCount` SST files. Each has an index of 0.75 MiB, and a filter of 1.25 MiB at 10 bits per key. */
const totalsOf = (fileCount: number, filterBits: number) => ({
  fileBytes: fileCount * 64 * MIB,
  indexBytes: fileCount * 0.75 * MIB,
  filterBytes: (fileCount * MIB * filterBits) / 8,
  entryCount: fileCount * MIB,
});

test.each([
  ["if the SST indexes fit in memory, only file descriptors limit the open files", 70, 10, [960, 10]],
  ["near the memory limit, new files get smaller Bloom filters", 90, 10, [960, 5]],
  ["Bloom filters stay small if full-size filters would not fit", 140, 5, [960, 5]],
  ["Bloom filters are disabled before the number of open files is reduced", 140, 10, [960, 0]],
  ["disabled Bloom filters do not count towards the memory limit", 260, 10, [960, 0]],
  ["if the SST indexes do not fit in memory, fewer files stay open", 1000, 10, [256, 0]],
])("%s", (_, fileCount, writtenBits, expected) => {
  const { maxOpenFiles, filterBits } = fitOpenFiles(tuning, totalsOf(fileCount, writtenBits), allOpenFiles(tuning));
  expect([filesOf(maxOpenFiles), filterBits]).toEqual(expected);
});

test("a database is reopened only at a few size thresholds, to adjust its open files and Bloom filters", () => {
  let [files, totals] = [allOpenFiles(tuning), totalsOf(0, 10)];
  const reopenings: number[][] = [];
  const rising = Array.from({ length: 900 }, (_, index) => index + 1);
  for (const fileCount of [...rising, ...rising.toReversed()]) {
    const now = totalsOf(fileCount, files.filterBits);
    const openBytes = (now.indexBytes + now.filterBytes) * Math.min(1, filesOf(files.maxOpenFiles) / fileCount);
    const revised = reviseOpenFiles(tuning, files, estimateNeed(totals, files, { ...now, openBytes }));
    if (revised === undefined) continue;
    [files, totals] = [fitOpenFiles(tuning, now, revised), now];
    reopenings.push([fileCount, filesOf(files.maxOpenFiles), files.filterBits]);
  }
  expect(reopenings).toEqual([
    [81, 960, 5],
    [146, 960, 0],
    [267, 256, 0],
    [213, 960, 0],
    [59, 960, 10],
  ]);
});

test("a small disk gets small memtables", () => {
  expect([32, 1024, 10_240].map((diskMib) => fitMemtable(64 * MIB, diskMib * MIB) / MIB)).toEqual([1, 16, 64]);
});
