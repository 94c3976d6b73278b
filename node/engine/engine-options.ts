/** The engine's options, and the reasons for their defaults. */

import type { FlusherOptions } from "./flush/flush-policy.ts";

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
    // With a higher limit, the batch, RocksDB's copy of it and the memtable would take too much memory.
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
