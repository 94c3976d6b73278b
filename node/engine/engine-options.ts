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
 * Caps the dirty data even in a huge cache, so that the slab does not run out of its 2^17 chunk numbers.
 * Each entry above 32 KiB needs a chunk of its own, and a dirty entry cannot be evicted.
 * At this cap, such entries take at most half of the numbers.
 */
const MAX_DIRTY_BYTES = 2048 * MIB;
/**
 * The chunk size is chosen so that the cache holds at least this many chunks.
 * A chunk serves only one size class, so with few chunks, some classes would get no memory.
 */
const MIN_CHUNKS = 256;

/**
 * LevelDB's own memory, which does not depend on the cache size. It has two memtables of 16 MiB, since large memtables mean fewer
 * compactions. Its block cache has only 8 MiB, because hot records are in the record cache.
 */
export const LEVEL_MEMTABLE_BYTES = 16 * MIB;
export const LEVEL_BLOCK_CACHE_BYTES = 8 * MIB;

/**
 * The size of LevelDB's SST files. With the default of 2 MiB, a database of 100 GB would have 50,000 files.
 * Files above 8 MiB would need a higher watermark, because a compaction needs disk space to rewrite 12 to 25 files at once.
 */
export const LEVEL_TABLE_BYTES = 8 * MIB;
/** The memory for the index of one open SST file. It was measured at 1/32 of the file, with data that Snappy compresses to 41 %. */
const LEVEL_TABLE_INDEX_BYTES = LEVEL_TABLE_BYTES / 32;
const LEAST_OPEN_TABLES = 100;

/**
 * Returns how many SST files LevelDB may keep open, given `indexBytes` of memory for their indexes.
 * For example, a database of 100 GB on disk has 12,000 files, whose indexes take 3.1 GB in addition to the record cache.
 * Reading a closed file costs five to twelve times as much CPU as reading an open file (test/bench/table-files/table-files.ts).
 */
export function openTablesWithin(indexBytes: number): number {
  return Math.max(LEAST_OPEN_TABLES, Math.floor(indexBytes / LEVEL_TABLE_INDEX_BYTES));
}

/** The share of libuv's threads that reads may take. The others are left for the log's fsync and for the flusher. */
const READ_SHARE = 7 / 8;
/** The size of libuv's thread pool if UV_THREADPOOL_SIZE is not set. */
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
    // A slot is flushed once its dirty data reaches an eighth of the cache.
    // With a higher limit, the batch, LevelDB's copy of it and the memtable would take too much memory.
    // With a lower limit, scattered writes to a large collection would flush the same pages again and again.
    // For example, a million HSETs on a hash with a million fields take 14.2 CPU seconds with a limit of 32 MiB.
    // They take 6.1 seconds with 128 MiB, which holds all pages of the hash.
    slotDirtyBytes: Math.min(128 * MIB, cacheBytes / 8),
    // Dirty data may fill only half of the cache, so that the other half still serves reads when flushes fall behind.
    dirtyLimitBytes: Math.max(SMALLEST_CHUNK_BYTES, Math.min(cacheBytes / 2, MAX_DIRTY_BYTES)),
  };
}

/** Bytes of a slab chunk: a power of two, small for small caches. */
export function chunkBytesFor(cacheBytes: number): number {
  let chunkBytes = LARGEST_CHUNK_BYTES;
  while (chunkBytes > SMALLEST_CHUNK_BYTES && chunkBytes * MIN_CHUNKS > cacheBytes) chunkBytes /= 2;
  return chunkBytes;
}
