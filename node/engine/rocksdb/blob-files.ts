/**
 * RocksDB's blob files, which hold the values of 2 KiB and more, and what a compaction does with them. Pure.
 *
 * A blob file is deleted only when none of its values is in use. A compaction therefore copies the live values that it meets in
 * the oldest quarter of the files. RocksDB counts files for that, not bytes, and their sizes range from a few bytes to 256 MiB.
 *
 * The property `rocksdb.sstables` ends with one line for each file:
 *
 *   blob_file_number: 9 total_blob_count: 3 total_blob_bytes: 12480 … garbage_blob_count: 1 garbage_blob_bytes: 4160
 */

export interface BlobFile {
  /** A newer file has a higher number. */
  readonly number: number;
  readonly liveBytes: number;
  /** Deleted or overwritten values. RocksDB learns of them only when it compacts their keys. */
  readonly deadBytes: number;
}

/** The files of a RocksDB database at one moment. */
export interface FileUse {
  readonly sstBytes: number;
  /** The blob files, oldest first. */
  readonly blobs: readonly BlobFile[];
  /** What running compactions and flushes have written to blob files so far. */
  readonly unfinishedBytes: number;
}

/** A compaction rewrites the oldest quarter of the blob files. With fewer files than this, it rewrites none. */
export const FILES_PER_REWRITTEN_FILE = 4;

const FILE_LINE = /^blob_file_number: (\d+) .*?total_blob_bytes: (\d+) .*garbage_blob_bytes: (\d+)/gm;

export function parseBlobFiles(sstables: string): BlobFile[] {
  return [...sstables.matchAll(FILE_LINE)]
    .map(([, number, total, dead]) => ({
      number: Number(number),
      liveBytes: Number(total) - Number(dead),
      deadBytes: Number(dead),
    }))
    .sort((a, b) => a.number - b.number);
}

export function sumBlobs(files: readonly BlobFile[], field: "liveBytes" | "deadBytes"): number {
  return files.reduce((sum, file) => sum + file[field], 0);
}

/**
 * Returns the most bytes that compactions may still write to new blob files before they delete an old file.
 * They rewrite the oldest quarter of the files. That count is rounded up, because the next flush adds a file.
 */
export function blobCompactionBytes({ blobs, unfinishedBytes }: FileUse): number {
  const oldest = blobs.slice(0, Math.ceil(blobs.length / FILES_PER_REWRITTEN_FILE));
  return Math.max(0, sumBlobs(oldest, "liveBytes") - unfinishedBytes);
}
