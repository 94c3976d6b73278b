/** How much memory RocksDB's indexes and filters may take, and which memory limit a larger database needs. Pure. */

import { findLeastLimit } from "../base/process/memory-limit.ts";
import { type MemoryBudget, memoryBudget } from "./memory.ts";

/** `recommendMemory` leaves room for the database to grow by this factor. */
const GROWTH_FACTOR = 2;

/**
 * When RocksDB's indexes outgrow their own budget, they borrow memory in this order:
 * 1. the fraction `first` of the record cache;
 * 2. BUFFER_SHARE of the buffers;
 * 3. the fraction `last` of the record cache.
 * Without step 3, filters would be dropped, which costs several disk reads for each cache miss.
 */
const CACHE_SHARES = { first: 1 / 2, last: 1 / 4 };
/** The part of the buffers that indexes may take. The other half holds the largest command. */
const BUFFER_SHARE = 1 / 2;

/**
 * Returns the most memory that RocksDB's indexes may take: their own budget, plus all that they may borrow from the record cache
 * and the buffers.
 */
export function indexLimitBytes({ indexBytes, cacheBytes, bufferBytes }: MemoryBudget): number {
  const cacheShare = CACHE_SHARES.first + CACHE_SHARES.last;
  return Math.floor(indexBytes + cacheShare * cacheBytes + BUFFER_SHARE * bufferBytes);
}

/** Returns the size left for the record cache when the indexes take `indexBytes`. */
export function cacheBytesBeside(budget: MemoryBudget, indexBytes: number): number {
  const { cacheBytes } = budget;
  const firstBytes = Math.min(indexBytes - budget.indexBytes, CACHE_SHARES.first * cacheBytes);
  const lastBytes = CACHE_SHARES.last * cacheBytes - Math.max(0, indexLimitBytes(budget) - indexBytes);
  return Math.ceil(cacheBytes - Math.max(0, firstBytes) - Math.max(0, lastBytes));
}

/**
 * Returns the recommended memory limit for a node whose indexes take `indexBytes`.
 * @param chosenCacheBytes The option `cacheBytes`, or 0 if it is not set.
 */
export function recommendMemory(indexBytes: number, chosenCacheBytes: number, ioThreads: number): number {
  return findLeastLimit(
    (limitBytes) =>
      indexLimitBytes(memoryBudget(limitBytes, chosenCacheBytes, ioThreads)) >= GROWTH_FACTOR * indexBytes,
  );
}
