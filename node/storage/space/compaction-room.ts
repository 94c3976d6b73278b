/** Calculates the free space that compactions need. A compaction that fills the disk fails, and then blocks deletes too. Pure. */

import { blobCompactionBytes, FILES_PER_REWRITTEN_FILE, type FileUse } from "../../engine/rocksdb/blob-files.ts";

const MIB = 1024 * 1024;
/** Free space for a usual compaction, with a margin. */
const HEADROOM_BYTES = 256 * MIB;
/** RocksDB's largest compaction reads 25 SST files of 64 MiB. */
const LARGEST_COMPACTION_BYTES = 25 * 64 * MIB;
/** Extra room for a memtable's flush, the manifest and the node's log. */
const SLACK_BYTES = 8 * MIB;

/**
 * Returns the free space below which clients' writes are refused.
 * It exceeds `stepBytes`, so that a node which refuses writes can still compact.
 */
export function watermarkBytes(use: FileUse): number {
  return blobCompactionBytes(use) + HEADROOM_BYTES;
}

/**
 * Returns the disk space that must stay free while the node receives slot snapshots, even if the watermark is lower.
 * It is what a compaction needs now, plus a margin for one more blob file.
 * Compactions rewrite the oldest quarter of the blob files, and that quarter grows as a snapshot adds files.
 */
export function keptFromCopiesBytes(use: FileUse): number {
  const newer = use.blobs.slice(Math.ceil(use.blobs.length / FILES_PER_REWRITTEN_FILE));
  const largestBytes = newer.reduce((most, { liveBytes }) => Math.max(most, liveBytes), 0);
  return blobCompactionBytes(use) + Math.min(largestBytes, HEADROOM_BYTES);
}

/**
 * Returns an upper bound for the bytes that one compaction step writes.
 * `liveBytes` is the size of all live keys and values. It lowers the bound for a small database, whose compacted files take less
 * than twice that.
 */
export function stepBytes(use: FileUse, liveBytes: number): number {
  const anyBytes = Math.max(HEADROOM_BYTES, blobCompactionBytes(use) + HEADROOM_BYTES / 2);
  return Math.min(anyBytes, 2 * liveBytes + SLACK_BYTES);
}

/** Returns the most bytes that a compaction of the whole database can write, if it copies `blobBytes` of values. */
export function wholeBytes({ sstBytes }: FileUse, blobBytes: number): number {
  return blobBytes + Math.min(sstBytes, LARGEST_COMPACTION_BYTES) + SLACK_BYTES;
}
