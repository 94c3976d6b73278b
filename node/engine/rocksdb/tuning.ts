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
  readonly writeBufferBytes: number;
  /** Small, because the record cache is in front of it and the page cache behind it. */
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
  /** With the filters that are in use. */
  readonly presentBytes: number;
  /** With filters of the full size. */
  readonly fullBytes: number;
  /** The size of the SST files. */
  readonly fileBytes: number;
}

export const NO_SST_FILES: SstTotals = { fileBytes: 0, indexBytes: 0, filterBytes: 0, entryCount: 0 };

/** The addon fixes the size of SST files. */
const FILE_BYTES = 64 * 1024 * 1024;
/** RocksDB's cache of open files has so many shards. It rounds the capacity of each up, to one file at least. */
const SHARDS = 64;
/** RocksDB subtracts so many from the option for its other files, and takes no option below twice as many. */
const OTHER_FILES = 10;
const FULL_FILTER_BITS = 10;
const SMALL_FILTER_BITS = 5;
/** Filters shrink only as compactions rewrite their files, so small filters begin at this share of the memory. */
const SMALL_FILTERS_FROM_SHARE = 0.8;
/** A shrinking database gets its open files back below the first share of the memory, and its filters below the second. */
const ALL_FILES_BELOW_SHARE = 0.8;
const FULL_FILTERS_BELOW_SHARE = 0.6;
/** A smaller cut in the number of open files is not worth the pause of reopening the database. */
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

/** The settings for a database that is being opened. They take no more memory than `most`. */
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
 * Scales the totals from the opening to the present size of the files, because adding them up again would read every closed file.
 * @param now.openBytes the memory of the files that are open.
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

/** The next step that saves memory, or undefined if none is needed or left. */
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

/** The value of `maxOpenFiles` that keeps at most `fileCount` files open, or one in each shard. */
function toOpenFilesOption({ descriptors }: RocksTuning, fileCount: number): number {
  const perShard = Math.floor(Math.min(fileCount, descriptors - OTHER_FILES) / SHARDS);
  return OTHER_FILES + Math.max(OTHER_FILES, SHARDS * (perShard - 1) + 1);
}

/** Each memtable has an uncompressed write-ahead log of its size, and recovery needs as much again. A small disk has no room for large ones. */
export function fitWriteBuffer(wantedBytes: number, diskBytes: number): number {
  return Math.floor(Math.min(wantedBytes, Math.max(LEAST_BUFFER_BYTES, diskBytes / DISK_BYTES_PER_BUFFER_BYTE)));
}

export function nativeOptions(tuning: RocksTuning, { maxOpenFiles, filterBits }: OpenFiles): NativeOptions {
  return {
    name: "default",
    // Batches are written one at a time, so they never conflict. Locking a key is cheaper than validating it.
    mode: "pessimistic",
    compression: tuning.compression ?? "lz4",
    writeBufferSize: tuning.writeBufferBytes,
    maxWriteBufferNumber: 2,
    // Flushed memtables would be kept for validation. 0 means the maximum.
    maxWriteBufferSizeToMaintain: 1,
    maxOpenFiles,
    bloomFilterBitsPerKey: filterBits,
    // One thread flushes memtables, and two compact, so that a long compaction does not stall writes.
    parallelismThreads: 3,
    maxLogFileSize: 1024 * 1024,
  };
}
