/** The engine's options, and the reasons for their defaults. */

import type { FlusherOptions } from "./flush/flusher.ts";

export interface EngineOptions extends FlusherOptions {
  /** Bytes of the record cache: slabs and index. */
  readonly cacheBytes: number;
  /** How many reads the thread pool may run at once. A read may have several keys. */
  readonly poolReads: number;
}

const MIB = 1024 * 1024;
const SMALLEST_CHUNK_BYTES = 4 * 1024;
const LARGEST_CHUNK_BYTES = 256 * 1024;
/**
 * Dirty entries are not evicted, and each entry above 32 KiB takes one of the slab's 2^17 chunk numbers. This limit leaves
 * half of the numbers free.
 */
const MAX_DIRTY_BYTES = 2048 * MIB;
/** The cache has at least this many chunks, so that size classes do not starve each other. */
const MIN_CHUNKS = 256;

/**
 * LevelDB's own memory, which does not depend on the cache size. It has two memtables of 16 MiB, since large memtables mean fewer
 * compactions. Its block cache has only 8 MiB, because hot records are in the record cache.
 */
export const LEVEL_MEMTABLE_BYTES = 16 * MIB;
export const LEVEL_BLOCK_CACHE_BYTES = 8 * MIB;

/**
 * The size of an SST file. With LevelDB's default of 2 MiB, a database of 100 GB has 50,000 files. They cannot be larger, because
 * a compaction rewrites 12 to 25 files at once, and the watermark must leave that much room on the disk.
 */
export const LEVEL_TABLE_BYTES = 8 * MIB;
/** The memory for the index of one open SST file. It was measured at 1/32 of the file, with data that Snappy compresses to 41 %. */
const LEVEL_TABLE_INDEX_BYTES = LEVEL_TABLE_BYTES / 32;
const LEAST_OPEN_TABLES = 100;

/**
 * How many SST files may stay open if their indexes may take `indexBytes` beside the cache. A read in a closed file costs
 * five to twelve times the CPU (test/bench/table-files/table-files.ts). A database of 100 GB on disk has 12,000 files, whose indexes take 3.1 GB.
 */
export function openTablesWithin(indexBytes: number): number {
  return Math.max(LEAST_OPEN_TABLES, Math.floor(indexBytes / LEVEL_TABLE_INDEX_BYTES));
}

/** The share of libuv's threads that reads may take. The others are left for the log's fsync and for the flusher. */
const READ_SHARE = 7 / 8;
/** libuv's own default. */
const DEFAULT_POOL_THREADS = 4;

/**
 * Returns the engine's options for a cache of `cacheBytes`. `poolThreads` is the value of UV_THREADPOOL_SIZE at process start.
 * If a disk read takes a millisecond, each thread provides a thousand reads a second.
 */
export function engineOptions(cacheBytes: number, poolThreads = DEFAULT_POOL_THREADS): EngineOptions {
  return {
    cacheBytes,
    poolReads: Math.max(1, Math.floor(READ_SHARE * poolThreads)),
    tickMs: 250,
    // Data stays dirty for three seconds, or up to fifteen on a busy node. A recovery replays that much of the log.
    ageTicks: 12,
    // An eighth of the cache is a compromise. It keeps a batch, LevelDB's copy of it and the memtable small relative to the
    // cache.
    // It also avoids writing back a large collection's pages for each command when the writes are scattered.
    // With 1,000,000 fields, a million HSETs take 14.2 CPU seconds at 32 MiB. They take 6.1 at 128 MiB, where all pages fit.
    slotDirtyBytes: Math.min(128 * MIB, cacheBytes / 8),
    // Half of the cache: the rest serves reads while LevelDB is behind.
    dirtyLimitBytes: Math.max(SMALLEST_CHUNK_BYTES, Math.min(cacheBytes / 2, MAX_DIRTY_BYTES)),
  };
}

/** Bytes of a slab chunk: a power of two, small for small caches. */
export function chunkBytesFor(cacheBytes: number): number {
  let chunkBytes = LARGEST_CHUNK_BYTES;
  while (chunkBytes > SMALLEST_CHUNK_BYTES && chunkBytes * MIN_CHUNKS > cacheBytes) chunkBytes /= 2;
  return chunkBytes;
}
