/**
 * Resizes the record cache to fit the memory that the rest of the node does not use (limits/memory-account.ts).
 *
 * Invariants
 * - The cache's limit is at most `cacheBytes`, minus the memory that is lent to the storage engine.
 * - Within that maximum, the limit leaves room for all dirty entries, plus `#floorBytes` of clean entries.
 *   Otherwise a record that was loaded for a command could be evicted before the command runs again.
 * - The dirty limit shrinks with the cache, because only a flush makes dirty entries evictable.
 * - Stubs count as part of the cache. They first take the spare memory, and then up to STUB_CACHE_SHARE of the records' memory.
 *   `shrinkTo` leaves them alone, because replacing them takes a sweep. Only `freeStubs` gives their memory to others.
 */

import { cacheFloorFor } from "../../base/process/memory-limit.ts";
import { STUB_CACHE_SHARE } from "../stubs/stub-limit.ts";
import type { RecordCache } from "./record-cache.ts";

export interface ElasticCacheDeps {
  readonly cache: RecordCache;
  /** Sets the dirty limit to this share of its usual size. */
  readonly scaleDirtyLimit: (share: number) => void;
}

/** A slab item is up to an eighth larger than the cache entry in it. */
const ITEM_FACTOR = 1.125;
/** The dirty limit never shrinks below this share of its usual size. Otherwise every large value would delay the other writes. */
const LEAST_DIRTY_SHARE = 1 / 4;

export class ElasticCache {
  readonly #cacheBytes: number;
  readonly #floorBytes: number;
  readonly #deps: ElasticCacheDeps;
  #ceilingBytes: number;
  #spareBytes = 0;
  /** The memory that the rest of the node leaves for the cache. */
  #leftBytes = Number.POSITIVE_INFINITY;

  constructor(cacheBytes: number, deps: ElasticCacheDeps) {
    this.#cacheBytes = cacheBytes;
    this.#floorBytes = cacheFloorFor(cacheBytes);
    this.#ceilingBytes = cacheBytes;
    this.#deps = deps;
    deps.cache.stubs.onResize = () => this.#setLimit();
    this.#limitStubs();
  }

  get sizeBytes(): number {
    return this.#deps.cache.sizeBytes + this.stubBytes;
  }

  get stubBytes(): number {
    return this.#deps.cache.stubs.sizeBytes;
  }

  /** The sizes from which the stubs' budget follows. */
  get shares(): { readonly cacheBytes: number; readonly ceilingBytes: number; readonly spareBytes: number } {
    return { cacheBytes: this.#cacheBytes, ceilingBytes: this.#ceilingBytes, spareBytes: this.#spareBytes };
  }

  /** The bytes that `shrinkTo` can free without a flush. */
  get evictableBytes(): number {
    return Math.max(0, this.#deps.cache.sizeBytes - this.#leastBytes);
  }

  /**
   * The bytes that `shrinkTo` and `freeStubs` cannot free, even after a flush.
   * They consist of the memory outside the slab, such as the index, and of the slab's minimum (`#floorBytes` minus one chunk).
   */
  get keptBytes(): number {
    const { sizeBytes, slab } = this.#deps.cache;
    return sizeBytes - Math.max(0, slab.usedBytes - this.#floorBytes + slab.chunkBytes);
  }

  /** Sets the cache's maximum size. A maximum below half of `cacheBytes` also lowers the dirty limit. The cache shrinks gradually. */
  setCeiling(sizeBytes: number): void {
    this.#ceilingBytes = sizeBytes;
    this.#setLimit();
  }

  /** Sets the memory that stubs may take beyond `cacheBytes`. */
  setSpare(sizeBytes: number): void {
    this.#spareBytes = sizeBytes;
    this.#setLimit();
  }

  /**
   * Lets the cache grow by up to `spareBytes` from its current size.
   * If `spareBytes` is not positive, the cache may not grow, and any lower target from an earlier `shrinkTo` stays in force.
   */
  allow(spareBytes: number): void {
    const { sizeBytes } = this;
    this.#leftBytes = spareBytes > 0 ? sizeBytes + spareBytes : Math.min(sizeBytes, this.#leftBytes);
    this.#setLimit();
  }

  /**
   * Shrinks the cache towards `sizeBytes` at once. The memory is free only after a garbage collection.
   * Safe to call during a command.
   */
  shrinkTo(sizeBytes: number): void {
    this.#leftBytes = sizeBytes;
    this.#setLimit();
    this.#deps.cache.shrink();
  }

  /** Frees about `sizeBytes` of stubs, which the records do not get. Like `shrinkTo`, it is safe to call during a command. */
  freeStubs(sizeBytes: number): void {
    this.#leftBytes = Math.min(this.#leftBytes, this.sizeBytes - sizeBytes);
    this.#deps.cache.stubs.shrinkTo(Math.max(0, this.stubBytes - sizeBytes));
  }

  get #leastBytes(): number {
    const { sizeBytes, slab, dirty } = this.#deps.cache;
    return sizeBytes - slab.usedBytes + ITEM_FACTOR * dirty.sizeBytes + this.#floorBytes;
  }

  #setLimit(): void {
    const { cache } = this.#deps;
    this.#limitStubs();
    // Stubs may be above their budget for a moment, after the ceiling was lowered.
    const ceilingBytes =
      this.#ceilingBytes - Math.min(cache.stubs.borrowedBytes, STUB_CACHE_SHARE * this.#ceilingBytes);
    const leftBytes = this.#leftBytes - this.stubBytes;
    cache.limitBytes = Math.floor(Math.min(ceilingBytes, Math.max(leftBytes, this.#leastBytes)));
    const roomBytes = Math.max(Math.min(this.#leftBytes, 2 * leftBytes), this.#floorBytes);
    const share = Math.min(2 * ceilingBytes, roomBytes) / this.#cacheBytes;
    this.#deps.scaleDirtyLimit(Math.min(1, Math.max(LEAST_DIRTY_SHARE, share)));
  }

  #limitStubs(): void {
    const spareBytes = this.#spareBytes;
    const borrowableBytes = STUB_CACHE_SHARE * this.#ceilingBytes;
    const leftBytes = this.#leftBytes - (this.#ceilingBytes - borrowableBytes);
    this.#deps.cache.stubs.limits = { budgetBytes: spareBytes + borrowableBytes, spareBytes, leftBytes };
  }
}
