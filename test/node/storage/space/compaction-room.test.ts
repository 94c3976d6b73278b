import { expect, test } from "vitest";
import { blobCompactionBytes } from "../../../../node/engine/rocksdb/blob-files.ts";
import { keptFromCopiesBytes, watermarkBytes } from "../../../../node/storage/space/compaction-room.ts";

const useOf = (...sizesMib: number[]) => ({
  sstBytes: 0,
  unfinishedBytes: 0,
  blobs: sizesMib.map((mib, number) => ({ number, liveBytes: mib * 2 ** 20, deadBytes: 0 })),
});

test("a copy reserves space for a large blob file that becomes eligible for compaction at the next flush", () => {
  expect(keptFromCopiesBytes(useOf(2, 80, 2, 2))).toBe(blobCompactionBytes(useOf(2, 80, 2, 2, 2)));
});

test("the space that a copy must leave free is capped at the default watermark", () => {
  const use = useOf(2, 600, 2, 2);
  expect(keptFromCopiesBytes(use)).toBe(watermarkBytes(use));
});
