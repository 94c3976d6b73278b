/**
 * How RocksDB is set up, and what it keeps in memory of its SST files. Pure.
 *
 * The addon holds the whole index and Bloom filter of each open file in memory, and cannot partition or cache them.
 * A database that outgrows this memory saves it in three steps, the cheapest first:
 *
 * 1. New files get filters of half the size. A read then searches a tenth of the files that lack its key, instead of a hundredth.
 * 2. No filters are loaded or written. A read then searches one file of each level.
 * 3. Files are closed. A read of a closed file first loads its whole index.
 */

import type { Compression } from "../../meta/storage-engine.ts";
import type { NativeOptions } from "./binding.ts";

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

/** The addon fixes the size of SST files. */
const FILE_BYTES = 64 * 1024 * 1024;
/** The number of shards in RocksDB's cache of open files. Each shard's capacity is rounded up, to at least one file. */
const SHARDS = 64;
/** RocksDB reserves this many of `maxOpenFiles` for files other than SST files. The option's minimum is twice this number. */
const OTHER_FILES = 10;
const FULL_FILTER_BITS = 10;
const SMALL_FILTER_BITS = 5;
/**
 * Small filters are used once full filters would need this share of `indexBytes`.
 * The switch comes early, because a filter shrinks only when a compaction rewrites its file.
 */
const SMALL_FILTERS_FROM_SHARE = 0.8;
/**
 * Shares of `indexBytes` for a shrinking database. Below the first share, all files may be open again.
 * Below the second, full filters return.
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

/** What RocksDB keeps in memory of its SST files. It changes only when the database is opened. */
export interface OpenFiles {
  readonly maxOpenFiles: number;
  /** Bits for each key in the filters of new files. With 0, the filters of existing files are not loaded either. */
  readonly filterBits: number;
}

/** Full filters, and as many open files as there are descriptors. */
export function allOpenFiles(tuning: RocksTuning): OpenFiles {
  return { maxOpenFiles: toOpenFilesOption(tuning, Infinity), filterBits: FULL_FILTER_BITS };
}

/** Returns the settings that fit a database which is being opened. They take no more memory than the settings in `most`. */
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
 * Estimates the memory for indexes and filters. It scales `totals`, which were measured at the opening, to the current size of
 * the files. Measuring again would read every closed file.
 * `now.openBytes` is the memory of the files that are open.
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

/** Returns the next settings that use less memory, or undefined if no saving is needed or possible. */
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

/** Returns the `maxOpenFiles` that keeps at most `fileCount` files open. The minimum is one file per shard. */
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
    // Batches are written one at a time, so they never conflict. Locking a key is cheaper than validating it.
    mode: "pessimistic",
    compression: tuning.compression ?? "lz4",
    writeBufferSize: tuning.memtableBytes,
    maxWriteBufferNumber: 2,
    // Do not keep flushed memtables for the validation of transactions. The value is 1 because 0 would select the maximum.
    maxWriteBufferSizeToMaintain: 1,
    maxOpenFiles,
    bloomFilterBitsPerKey: filterBits,
    // One thread flushes memtables, and two compact, so that a long compaction does not stall writes.
    parallelismThreads: 3,
    maxLogFileSize: 1024 * 1024,
  };
}
