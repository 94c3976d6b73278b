/**
 * Decides whether the node has memory for a large allocation (a "request"), and sizes the record cache.
 * The cache gets whatever the rest of the process does not use, but no less than a minimum.
 * Usage is measured, so allocations that were never requested count too. A buffer counts as soon as it is allocated.
 *
 * Invariants
 * 1. A request is refused only if it would not fit after collecting garbage and shrinking the cache.
 * 2. The cache does not shrink for a request that would still not fit.
 *    For uncollected garbage, it shrinks by no more than the GarbageReserve.
 * 3. The cache grows back after a request, but leaves the requested amount free for a few seconds.
 * 4. Garbage collections that are not expected to help are at least `COLLECT_EVERY_MS` apart,
 *    so that other clients are served in between.
 * 5. Stubs are freed last: for a request that would otherwise be refused, or if more than the slack is missing.
 */

import type { Clock } from "../base/clock.ts";
import type { ElasticCache } from "../engine/cache/elastic-cache.ts";
import { GarbageReserve } from "./garbage-reserve.ts";

export interface MemoryAccountDeps {
  /** Returns the size of all buffers, including the cache and uncollected garbage. */
  readonly bufferBytes: () => number;
  /** Returns the process's unreclaimable memory, including the socket buffers that count against its limit. */
  readonly processBytes: () => number;
  /** Frees all garbage before it returns. */
  readonly collect: () => void;
  readonly cache: Pick<
    ElasticCache,
    "sizeBytes" | "evictableBytes" | "keptBytes" | "stubBytes" | "allow" | "shrinkTo" | "freeStubs"
  >;
  readonly clock: Clock;
}

export interface AccountLimits {
  /** The limit for all buffers, with the cache. */
  readonly bufferBytes: number;
  /** The limit for the whole process. */
  readonly processBytes: number;
}

const COLLECT_EVERY_MS = 250;
/**
 * The extra memory that is freed whenever the cache shrinks for an allocation, so that the next allocation needs no garbage
 * collection. It is `shareOfBuffers` of the buffer limit, capped at `mostBytes`.
 */
const SLACK = { shareOfBuffers: 1 / 12, mostBytes: 64 * 1024 * 1024 };
/** The maximum size of the GarbageReserve, as a multiple of `#slackBytes` (see SLACK). */
const RESERVE_SLACKS = 3;
/** A garbage collection counts as worthwhile if it may free at least this fraction of `#slackBytes` (see SLACK). */
const WORTHWHILE_SHARE = 1 / 4;
/**
 * After a large allocation, the cache leaves that much memory free for the next one.
 * The amount decays with this half-life, so that the cache can grow back.
 */
const HALF_LIFE_MS = 2000;
/** The process memory that is freed for each byte evicted from the cache. It exceeds 1 because of the allocator's overhead. */
const FREED_FACTOR = 1 + 1 / 32;

export class MemoryAccount {
  readonly #limits: AccountLimits;
  readonly #deps: MemoryAccountDeps;
  readonly #slackBytes: number;
  readonly #reserve: GarbageReserve;
  #collectedMs = Number.NEGATIVE_INFINITY;
  /**
   * The most free memory seen since the last garbage collection. It estimates what another collection could achieve, because
   * everything allocated since that peak may be garbage by now.
   */
  #mostFreeBytes = Number.POSITIVE_INFINITY;
  /**
   * The most memory that could be freed up, by garbage collection and by shrinking the cache to its minimum.
   * It assumes that dirty and pinned cache entries can go too.
   */
  #reachableBytes = Number.POSITIVE_INFINITY;
  /** The highest value of free memory plus cache size since startup. */
  #mostLeftBytes = 0;
  /** The size and time of the largest recent allocation request. The cache leaves room for another one (see HALF_LIFE_MS). */
  #requested = { sizeBytes: 0, atMs: 0 };

  constructor(limits: AccountLimits, deps: MemoryAccountDeps) {
    this.#limits = limits;
    this.#deps = deps;
    this.#slackBytes = Math.min(SLACK.mostBytes, SLACK.shareOfBuffers * limits.bufferBytes);
    this.#reserve = new GarbageReserve(RESERVE_SLACKS * this.#slackBytes, deps.clock);
    this.#measureFree();
  }

  /**
   * The largest allocation that `tryMakeRoom` could ever allow. It assumes that the cache is at its minimum, and that other
   * memory use is at its lowest since startup.
   */
  get capacityBytes(): number {
    return Math.max(0, Math.floor(this.#mostLeftBytes - this.#deps.cache.keptBytes));
  }

  /**
   * Returns whether `sizeBytes` more may be allocated now.
   * If needed, it collects garbage and shrinks the cache, even during a command.
   */
  tryMakeRoom(sizeBytes: number): boolean {
    if (sizeBytes > this.#limits.bufferBytes) return false;
    let freeBytes = this.#measureFree();
    const mayFree = this.#mayFree(sizeBytes) || this.#deps.cache.stubBytes > 0;
    const mayHelp = mayFree && sizeBytes <= Math.min(this.#reachableBytes, this.capacityBytes);
    const isCollected = sizeBytes > freeBytes && (mayHelp || this.#isCollectionDue);
    if (isCollected) freeBytes = this.#collect();
    if (sizeBytes > this.capacityBytes) return false;
    if (isCollected) freeBytes = this.#shrinkCache(sizeBytes <= this.#reachableBytes ? sizeBytes : 0, freeBytes);
    if (isCollected && sizeBytes - freeBytes <= this.#deps.cache.stubBytes)
      freeBytes = this.#freeStubs(sizeBytes, freeBytes);
    this.#noteRequest(sizeBytes);
    this.#allowCache(freeBytes);
    return sizeBytes <= freeBytes;
  }

  /** Tries to free `sizeBytes` for an allocation that cannot be refused, by collecting garbage and shrinking the cache. */
  makeRoom(sizeBytes: number): void {
    const wantedBytes = Math.min(sizeBytes, this.#limits.bufferBytes);
    let freeBytes = this.#measureFree();
    if (wantedBytes > freeBytes && (this.#mayFree(wantedBytes) || this.#isCollectionDue))
      freeBytes = this.#freeStubs(wantedBytes - this.#slackBytes, this.#shrinkCache(wantedBytes, this.#collect()));
    this.#noteRequest(wantedBytes);
    this.#allowCache(freeBytes);
  }

  /**
   * Resizes the cache to fit the measured memory use. It shrinks if the process is over its limit, and may grow otherwise.
   * Call this several times a second.
   */
  balance(): void {
    let freeBytes = this.#measureFree();
    const needsStubs = freeBytes < -this.#slackBytes && this.#deps.cache.stubBytes > 0 && this.#isCollectionDue;
    if (needsStubs || (freeBytes < 0 && this.#mayFree(0)))
      freeBytes = this.#freeStubs(-this.#slackBytes, this.#shrinkCache(0, this.#collect()));
    this.#allowCache(freeBytes);
  }

  #measureFree(): number {
    const { cache } = this.#deps;
    const forBuffersBytes = this.#limits.bufferBytes - this.#deps.bufferBytes();
    const forProcessBytes = this.#limits.processBytes - this.#deps.processBytes();
    const freeBytes = Math.min(forBuffersBytes, forProcessBytes);
    const spareBytes = cache.sizeBytes - cache.keptBytes;
    const reachableBytes = Math.min(forBuffersBytes + spareBytes, forProcessBytes + FREED_FACTOR * spareBytes);
    this.#reachableBytes = Math.max(this.#reachableBytes, reachableBytes);
    this.#mostFreeBytes = Math.max(this.#mostFreeBytes, freeBytes);
    this.#mostLeftBytes = Math.max(this.#mostLeftBytes, freeBytes + cache.sizeBytes);
    return freeBytes;
  }

  get #isCollectionDue(): boolean {
    return this.#deps.clock.monotonicMs() - this.#collectedMs >= COLLECT_EVERY_MS;
  }

  #mayFree(sizeBytes: number): boolean {
    const worthwhileBytes = WORTHWHILE_SHARE * this.#slackBytes;
    const { evictableBytes } = this.#deps.cache;
    return evictableBytes >= worthwhileBytes || this.#mostFreeBytes >= Math.max(sizeBytes, worthwhileBytes);
  }

  /**
   * Shrinks the cache to make room for `sizeBytes`, and returns the free bytes afterwards.
   * `freeBytes` must be measured after a collection.
   */
  #shrinkCache(sizeBytes: number, freeBytes: number): number {
    const { cache, clock } = this.#deps;
    const spareBytes = this.#slackBytes + this.#reserve.sizeBytes;
    const missingBytes = sizeBytes + spareBytes - freeBytes;
    if (missingBytes <= spareBytes / 2) return freeBytes;
    this.#noteRequest(sizeBytes + this.#slackBytes);
    const beforeBytes = cache.sizeBytes;
    const targetBytes = beforeBytes - missingBytes;
    cache.shrinkTo(targetBytes);
    // The cache is still too large, because the running command has pinned entries.
    // That command is about to end or restart, so shrink again afterwards.
    if (cache.sizeBytes > targetBytes && cache.evictableBytes > 0) clock.after(0, () => cache.shrinkTo(targetBytes));
    return cache.sizeBytes < beforeBytes ? this.#collect() : freeBytes;
  }

  /** Frees stubs until `wantedBytes` are free, and returns the free bytes. `freeBytes` must be measured after a collection. */
  #freeStubs(wantedBytes: number, freeBytes: number): number {
    const { cache } = this.#deps;
    if (wantedBytes <= freeBytes || cache.stubBytes === 0) return freeBytes;
    cache.freeStubs(wantedBytes - freeBytes + WORTHWHILE_SHARE * this.#slackBytes);
    return this.#collect();
  }

  #collect(): number {
    const { clock, processBytes } = this.#deps;
    const before = { atMs: clock.monotonicMs(), sizeBytes: processBytes() };
    this.#deps.collect();
    this.#collectedMs = clock.monotonicMs();
    if (before.sizeBytes - processBytes() >= WORTHWHILE_SHARE * this.#slackBytes)
      this.#reserve.noteCollection(this.#collectedMs - before.atMs);
    this.#mostFreeBytes = Number.NEGATIVE_INFINITY;
    this.#reachableBytes = Number.NEGATIVE_INFINITY;
    return this.#measureFree();
  }

  #noteRequest(sizeBytes: number): void {
    if (sizeBytes > this.#requestedBytes) this.#requested = { sizeBytes, atMs: this.#deps.clock.monotonicMs() };
  }

  get #requestedBytes(): number {
    const { sizeBytes, atMs } = this.#requested;
    return sizeBytes / 2 ** ((this.#deps.clock.monotonicMs() - atMs) / HALF_LIFE_MS);
  }

  #allowCache(freeBytes: number): void {
    this.#deps.cache.allow(freeBytes - this.#requestedBytes - this.#reserve.sizeBytes);
  }
}
