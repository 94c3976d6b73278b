/** How much memory RocksDB's indexes and filters may take, and which memory limit a larger database needs. Pure. */

import { type MemoryBudget, memoryBudget } from "./memory.ts";

const LEAST_ADVICE_BYTES = 256 * 1024 * 1024;
/** A recommended limit lets the database grow by this factor. */
const GROWTH_FACTOR = 2;

/**
 * The shares of the record cache that RocksDB's indexes may borrow.
 * They take `first`, then BUFFER_SHARE of the buffers, then `last`.
 * The `last` share keeps filters that would otherwise be dropped. Those save several disk reads for each cache miss.
 */
const CACHE_SHARES = { first: 1 / 2, last: 1 / 4 };
/** The part of the buffers that indexes may take. The other half holds the largest command. */
const BUFFER_SHARE = 1 / 2;

/** Indexes fill their own share first, and then borrow from the record cache and the buffers. */
export function indexLimitBytes({ rocks, cacheBytes, bufferBytes }: MemoryBudget): number {
  const cacheShare = CACHE_SHARES.first + CACHE_SHARES.last;
  return Math.floor(rocks.indexBytes + cacheShare * cacheBytes + BUFFER_SHARE * bufferBytes);
}

/** Returns the size left for the record cache when the indexes take `indexBytes`. */
export function cacheBytesBeside(budget: MemoryBudget, indexBytes: number): number {
  const { rocks, cacheBytes } = budget;
  const firstBytes = Math.min(indexBytes - rocks.indexBytes, CACHE_SHARES.first * cacheBytes);
  const lastBytes = CACHE_SHARES.last * cacheBytes - Math.max(0, indexLimitBytes(budget) - indexBytes);
  return Math.ceil(cacheBytes - Math.max(0, firstBytes) - Math.max(0, lastBytes));
}

/**
 * The memory limit to set for indexes of `indexBytes`. It is one of 256Mi, 384Mi, 512Mi, 768Mi and so on, so that a condition
 * which names it is rarely rewritten.
 * @param chosenCacheBytes the option cacheBytes, or 0.
 */
export function recommendMemory(indexBytes: number, chosenCacheBytes: number, ioThreads: number): number {
  const hasRoom = (limitBytes: number): boolean =>
    indexLimitBytes(memoryBudget(limitBytes, chosenCacheBytes, ioThreads)) >= GROWTH_FACTOR * indexBytes;
  for (let powerBytes = LEAST_ADVICE_BYTES; ; powerBytes *= 2) {
    const limitBytes = [powerBytes, 1.5 * powerBytes].find(hasRoom);
    if (limitBytes !== undefined) return limitBytes;
  }
}
