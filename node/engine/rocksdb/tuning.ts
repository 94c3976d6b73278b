/**
 * Chooses RocksDB's options, and keeps the memory for its SST files within `indexBytes`. Pure.
 *
 * The addon holds the whole index and Bloom filter of each open SST file in memory, and cannot partition or cache them.
 * As the database grows, memory is saved in three stages, each of which slows reads more:
 *
 * 1. New files get filters of half the size. Their false-positive rate rises from 1 % to 10 %.
 * 2. No filters are loaded or written. A read then searches one file of each level.
 * 3. Fewer files are kept open. A read of a closed file must first load that file's whole index.
 */

import type { Compression } from "../../meta/storage-engine.ts";
import type { NativeOptions } from "./binding.ts";
import { BLOB_BYTES } from "./blob-files.ts";

export interface RocksTuning {
  /** Bytes of a memtable. Two are in memory at most. */
  readonly memtableBytes: number;
  /** The size of RocksDB's block cache. It can be small, because the record cache and the OS page cache also hold the data. */
  readonly blockCacheBytes: number;
  /** The most memory that the indexes and filters of open SST files may take. */
  readonly indexBytes: number;
  /** The most files that may be open. */
  readonly descriptors: number;
  /** The compression of new SST and blob files. The default is LZ4. */
  readonly compression?: Compression;
}

/** Sums over the properties of all SST files. */
export interface SstTotals {
  readonly fileBytes: number;
  readonly indexBytes: number;
  readonly filterBytes: number;
  readonly entryCount: number;
}

/** The memory that indexes and filters take if all SST files are open. */
export interface IndexNeed {
  /** The memory needed with the current filters. */
  readonly presentBytes: number;
  /** The memory needed with full-size filters. */
  readonly fullBytes: number;
  /** The size of the SST files. */
  readonly fileBytes: number;
}

export const NO_SST_FILES: SstTotals = { fileBytes: 0, indexBytes: 0, filterBytes: 0, entryCount: 0 };

/** The size of an SST file. The addon has no option to change it. */
const FILE_BYTES = 64 * 1024 * 1024;
/** The number of shards in RocksDB's cache of open files. Each shard's capacity is rounded up, to at least one file. */
const SHARDS = 64;
/** RocksDB reserves this many of `maxOpenFiles` for files other than SST files. The option's minimum is twice this number. */
const OTHER_FILES = 10;
const FULL_FILTER_BITS = 10;
const SMALL_FILTER_BITS = 5;
/**
 * New SST files get half-size Bloom filters once the indexes and full-size filters would exceed this share of `indexBytes`.
 * The share is below 1 because the saving comes slowly: an existing filter shrinks only when a compaction rewrites its file.
 */
const SMALL_FILTERS_FROM_SHARE = 0.8;
/**
 * When a database shrinks, its memory savings are undone. Both thresholds are the needed memory as a share of `indexBytes`.
 * Below ALL_FILES_BELOW_SHARE, all SST files may be open again. Below FULL_FILTERS_BELOW_SHARE, full-size filters are used again.
 */
const ALL_FILES_BELOW_SHARE = 0.8;
const FULL_FILTERS_BELOW_SHARE = 0.6;
/**
 * `maxOpenFiles` is lowered only if it falls below this share of its current value.
 * A smaller cut is not worth the pause of reopening the database.
 */
const FEWER_FILES_SHARE = 0.75;
const DISK_BYTES_PER_BUFFER_BYTE = 64;
const LEAST_BUFFER_BYTES = 1024 * 1024;

/** The two settings that determine RocksDB's memory for SST files. Changing them requires reopening the database. */
export interface OpenFiles {
  readonly maxOpenFiles: number;
  /** Bits for each key in the filters of new files. With 0, the filters of existing files are not loaded either. */
  readonly filterBits: number;
}

/** Returns the settings for ample memory: full-size Bloom filters, and as many open files as `tuning.descriptors` allows. */
export function allOpenFiles(tuning: RocksTuning): OpenFiles {
  return { maxOpenFiles: toOpenFilesOption(tuning, Infinity), filterBits: FULL_FILTER_BITS };
}

/**
 * Chooses the settings for opening a database.
 * It starts with `most`, and reduces the filters and then the open files as far as `tuning.indexBytes` requires.
 */
export function fitOpenFiles(tuning: RocksTuning, totals: SstTotals, most: OpenFiles): OpenFiles {
  const presentBytes = totals.indexBytes + (most.filterBits > 0 ? totals.filterBytes : 0);
  const next = saveMemory(tuning, most, { presentBytes, fullBytes: fullBytesOf(totals), fileBytes: totals.fileBytes });
  return next === undefined ? most : fitOpenFiles(tuning, totals, next);
}

/** The settings with which an open database should be reopened, or undefined if its present ones are right. */
export function reviseOpenFiles(tuning: RocksTuning, present: OpenFiles, need: IndexNeed): OpenFiles | undefined {
  const all = allOpenFiles(tuning);
  if (present.filterBits < all.filterBits && need.fullBytes < FULL_FILTERS_BELOW_SHARE * tuning.indexBytes) return all;
  if (present.maxOpenFiles < all.maxOpenFiles && need.presentBytes < ALL_FILES_BELOW_SHARE * tuning.indexBytes)
    return { ...all, filterBits: 0 };
  return saveMemory(tuning, present, need);
}

/**
 * Estimates the memory that the indexes and filters of all SST files need now.
 * Measuring it would read every closed file. So `totals`, which were measured at the opening, are scaled by the files' growth.
 * The result is at least `now.openBytes`, the memory that the open files take at present.
 */
export function estimateNeed(
  totals: SstTotals,
  { filterBits }: OpenFiles,
  now: { readonly fileBytes: number; readonly openBytes: number },
): IndexNeed {
  const growth = now.fileBytes / Math.max(1, totals.fileBytes);
  const filterBytes = Math.min(totals.filterBytes, (totals.entryCount * filterBits) / 8);
  const presentBytes = Math.max(now.openBytes, growth * (totals.indexBytes + filterBytes));
  return { presentBytes, fullBytes: Math.max(presentBytes, growth * fullBytesOf(totals)), fileBytes: now.fileBytes };
}

function fullBytesOf({ indexBytes, entryCount }: SstTotals): number {
  return indexBytes + (entryCount * FULL_FILTER_BITS) / 8;
}

/**
 * Returns the settings for the next stage of saving memory: smaller filters, then no filters, then fewer open files.
 * Returns undefined if no saving is needed or possible.
 */
function saveMemory(tuning: RocksTuning, present: OpenFiles, need: IndexNeed): OpenFiles | undefined {
  if (need.presentBytes <= tuning.indexBytes) {
    const isNear = need.fullBytes > SMALL_FILTERS_FROM_SHARE * tuning.indexBytes;
    return isNear && present.filterBits > SMALL_FILTER_BITS ? { ...present, filterBits: SMALL_FILTER_BITS } : undefined;
  }
  if (present.filterBits > 0) return { ...present, filterBits: 0 };
  const fileCount = need.fileBytes / FILE_BYTES;
  const maxOpenFiles = toOpenFilesOption(tuning, (fileCount * tuning.indexBytes) / need.presentBytes);
  return maxOpenFiles < FEWER_FILES_SHARE * present.maxOpenFiles ? { ...present, maxOpenFiles } : undefined;
}

/**
 * Returns the value of `maxOpenFiles` with which RocksDB keeps at most `fileCount` SST files open.
 * RocksDB cannot go below SHARDS files, because each shard of its file cache may hold at least one.
 */
function toOpenFilesOption({ descriptors }: RocksTuning, fileCount: number): number {
  const perShard = Math.floor(Math.min(fileCount, descriptors - OTHER_FILES) / SHARDS);
  return OTHER_FILES + Math.max(OTHER_FILES, SHARDS * (perShard - 1) + 1);
}

/**
 * Limits the memtable's size on a small disk. Each memtable has an uncompressed write-ahead log of the same size, and a recovery
 * needs that much space again.
 */
export function fitMemtable(wantedBytes: number, diskBytes: number): number {
  return Math.floor(Math.min(wantedBytes, Math.max(LEAST_BUFFER_BYTES, diskBytes / DISK_BYTES_PER_BUFFER_BYTE)));
}

export function nativeOptions(tuning: RocksTuning, { maxOpenFiles, filterBits }: OpenFiles): NativeOptions {
  return {
    name: "default",
    // Pessimistic transactions lock their keys, which is cheaper than the conflict check of optimistic transactions.
    // No transaction ever waits for a lock, because batches are written one at a time.
    mode: "pessimistic",
    compression: tuning.compression ?? "lz4",
    writeBufferSize: tuning.memtableBytes,
    maxWriteBufferNumber: 2,
    // Do not keep flushed memtables in memory, which RocksDB would do to check transactions for conflicts.
    // The limit is 1 byte, because 0 would select the maximum.
    maxWriteBufferSizeToMaintain: 1,
    maxOpenFiles,
    bloomFilterBitsPerKey: filterBits,
    // Without this option, compactions would move all values from blob files into table files.
    minBlobSize: BLOB_BYTES,
    // One thread flushes memtables, and two compact, so that a long compaction does not stall writes.
    parallelismThreads: 3,
    maxLogFileSize: 1024 * 1024,
  };
}
