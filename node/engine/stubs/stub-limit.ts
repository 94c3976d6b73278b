/** How much memory stubs may take, and which memory limit more keys need. Pure. */

import { cacheBytesFor, findLeastLimit } from "../../base/process/memory-limit.ts";

/** The share of the record cache that stubs may borrow. */
export const STUB_CACHE_SHARE = 3 / 4;
/** The share that stubs may take of the memory which would allow a larger cache. The rest is left to buffers and the page cache. */
const SPARE_SHARE = 0.6;
/** `recommendMemoryForStubs` leaves room for the number of keys to grow by this factor. */
const GROWTH_FACTOR = 1.25;

/** Returns the memory that stubs may take before they borrow from the record cache. */
export function spareBytesForStubs(limitBytes: number, cacheBytes: number): number {
  return Math.floor(SPARE_SHARE * Math.max(0, cacheBytesFor(limitBytes) - cacheBytes));
}

/**
 * Returns the memory limit under which stubs of `neededBytes` fit, or undefined if they fit now.
 * @param cache.ceilingBytes the part of `cacheBytes` that RocksDB's indexes have not borrowed.
 */
export function recommendMemoryForStubs(
  neededBytes: number,
  cache: { readonly cacheBytes: number; readonly ceilingBytes: number; readonly spareBytes: number },
): number | undefined {
  const missingBytes = neededBytes - STUB_CACHE_SHARE * cache.ceilingBytes;
  if (missingBytes <= cache.spareBytes) return undefined;
  const wantedBytes = missingBytes + (GROWTH_FACTOR - 1) * neededBytes;
  return findLeastLimit((limitBytes) => spareBytesForStubs(limitBytes, cache.cacheBytes) >= wantedBytes);
}
