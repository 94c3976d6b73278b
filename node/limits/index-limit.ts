/** How much memory RocksDB's indexes and filters may take, and which memory limit a larger database needs. Pure. */

import { type MemoryBudget, memoryBudget } from "./memory.ts";

const LEAST_ADVICE_BYTES = 256 * 1024 * 1024;
/** A recommended limit lets the database grow by this factor. */
const GROWTH_FACTOR = 2;

/** The part of the record cache that indexes may take. The other half may be dirty. */
const CACHE_SHARE = 1 / 2;
/** The part of the buffers that indexes may take. The other half holds the largest command. */
const BUFFER_SHARE = 1 / 2;

/** Indexes fill their own share first, then a part of the record cache, and then a part of the buffers. */
export function indexLimitBytes({ rocks, cacheBytes, bufferBytes }: MemoryBudget): number {
  return Math.floor(rocks.indexBytes + CACHE_SHARE * cacheBytes + BUFFER_SHARE * bufferBytes);
}

/** The size of the record cache beside indexes of `indexBytes`. */
export function cacheBytesBeside({ rocks, cacheBytes }: MemoryBudget, indexBytes: number): number {
  return Math.ceil(cacheBytes - Math.max(0, Math.min(indexBytes - rocks.indexBytes, CACHE_SHARE * cacheBytes)));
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
