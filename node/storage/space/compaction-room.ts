/** How much free space compactions need. One that fills the disk fails, and stops deletes too. Pure. */

import { LEVEL_TABLE_BYTES } from "../../engine/engine-options.ts";
import { blobCompactionBytes, FILES_PER_REWRITTEN_FILE, type FileUse } from "../../engine/rocksdb/blob-files.ts";

const MIB = 1024 * 1024;
/** LevelDB's largest compaction writes 25 SST files before it deletes any. */
const HEADROOM_BYTES = 32 * LEVEL_TABLE_BYTES;
/** RocksDB's largest compaction reads 25 SST files of 64 MiB. */
const LARGEST_COMPACTION_BYTES = 25 * 64 * MIB;
/** For the memtable, the manifest and the node's log. */
const SLACK_BYTES = 8 * MIB;

/** The free space that clients must leave. It exceeds `stepBytes`, so that a node which refuses writes can still compact. */
export function watermarkBytes(use: FileUse): number {
  return blobCompactionBytes(use) + HEADROOM_BYTES;
}

/**
 * The free space that copies must leave, also under a lower watermark. The files that a copy adds can bring a large file
 * into the oldest quarter, so the present need is not enough.
 */
export function keptFromCopiesBytes(use: FileUse): number {
  const newer = use.blobs.slice(Math.ceil(use.blobs.length / FILES_PER_REWRITTEN_FILE));
  const largestBytes = newer.reduce((most, { liveBytes }) => Math.max(most, liveBytes), 0);
  return blobCompactionBytes(use) + Math.min(largestBytes, HEADROOM_BYTES);
}

/**
 * What one step of a range's compaction can write.
 * @param liveBytes the size of all keys and values that are not deleted. Their files take less than twice that.
 */
export function stepBytes(use: FileUse, liveBytes: number): number {
  const anyBytes = Math.max(HEADROOM_BYTES, blobCompactionBytes(use) + HEADROOM_BYTES / 2);
  return Math.min(anyBytes, 2 * liveBytes + SLACK_BYTES);
}

/** What a compaction of the whole database can write, if it copies `blobBytes` of values. */
export function wholeBytes({ sstBytes }: FileUse, blobBytes: number): number {
  return blobBytes + Math.min(sstBytes, LARGEST_COMPACTION_BYTES) + SLACK_BYTES;
}
