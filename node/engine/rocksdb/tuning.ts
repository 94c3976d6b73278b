/** How RocksDB is set up, and how many of its files may stay open. Pure. */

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

/** The memory that indexes and filters take if all SST files are open, and the size of those files. */
export interface IndexNeed {
  readonly indexBytes: number;
  readonly fileBytes: number;
}

/** The addon fixes the size of SST files. */
const FILE_BYTES = 64 * 1024 * 1024;
/** RocksDB's cache of open files has so many shards. It rounds the capacity of each up, to one file at least. */
const SHARDS = 64;
/** RocksDB subtracts so many from the option for its other files, and takes no option below twice as many. */
const OTHER_FILES = 10;
const FILTER_BITS_PER_KEY = 10;
const DISK_BYTES_PER_BUFFER_BYTE = 64;
const LEAST_BUFFER_BYTES = 1024 * 1024;

/** What RocksDB keeps in memory of its SST files. It changes only when the database is opened. */
export interface OpenFiles {
  readonly maxOpenFiles: number;
  readonly hasFilters: boolean;
}

/**
 * As many files as there are descriptors, unless their indexes would not fit in memory. If not even one file in each shard fits,
 * the Bloom filters go as well. With small records, they are most of a file's memory.
 */
export function chooseOpenFiles(tuning: RocksTuning, need: IndexNeed): OpenFiles {
  const fitting =
    need.indexBytes <= tuning.indexBytes
      ? Infinity
      : tuning.indexBytes / ((need.indexBytes / need.fileBytes) * FILE_BYTES);
  const perShard = Math.floor(Math.min(fitting, tuning.descriptors - OTHER_FILES) / SHARDS);
  const maxOpenFiles = OTHER_FILES + Math.max(OTHER_FILES, SHARDS * (perShard - 1) + 1);
  return { maxOpenFiles, hasFilters: fitting >= SHARDS };
}

/** Whether `wanted` saves so much memory that it is worth the pause of opening the database again. */
export function isWorthReopening(present: OpenFiles, wanted: OpenFiles): boolean {
  return wanted.maxOpenFiles < 0.75 * present.maxOpenFiles || (present.hasFilters && !wanted.hasFilters);
}

/** Each memtable has an uncompressed write-ahead log of its size, and recovery needs as much again. A small disk has no room for large ones. */
export function fitWriteBuffer(wantedBytes: number, diskBytes: number): number {
  return Math.floor(Math.min(wantedBytes, Math.max(LEAST_BUFFER_BYTES, diskBytes / DISK_BYTES_PER_BUFFER_BYTE)));
}

export function nativeOptions(tuning: RocksTuning, { maxOpenFiles, hasFilters }: OpenFiles): NativeOptions {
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
    bloomFilterBitsPerKey: hasFilters ? FILTER_BITS_PER_KEY : 0,
    // One thread flushes memtables, and two compact, so that a long compaction does not stall writes.
    parallelismThreads: 3,
    maxLogFileSize: 1024 * 1024,
  };
}
