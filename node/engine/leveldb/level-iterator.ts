/**
 * Reads a key range of LevelDB in batches of entries (slices), and works around two problems of the LevelDB library.
 *
 * 1. The library keeps an off-heap copy of an iterator's last slice until a full garbage collection, even after `close`. V8 does
 *    not count that memory, so scanning or deleting gigabytes would exhaust the node's memory.
 *    This class keeps the copy small, and reports its size to `onAbandoned`.
 * 2. LevelDB silently skips an unreadable block. The library reports the error only when a read goes past the end of the range,
 *    or past the iterator's limit. So at the limit, this class asks for one more entry. That read also empties the off-heap copy.
 */

import type { StoreEntry, StoreIterator } from "../store/store.ts";

/** The LevelDB library's memory overhead for each entry, and for each iterator. */
const ENTRY_BYTES = 64;
const ITERATOR_BYTES = 1024;
/**
 * The library keeps a copy of the entries of an iterator's last read, even after `close`.
 * If that read had at least this size, `close` first reads a single entry, which replaces the large copy.
 * After a smaller read, the extra round trip to the library's thread is not worthwhile.
 */
const REPLACED_FROM_BYTES = 8 * 1024;

export interface NativeIterator {
  nextv(count: number): Promise<readonly (readonly [Buffer, Buffer])[]>;
  /** The library's internal read. `nextv` calls it unless `count` has reached the iterator's limit. */
  _nextv(count: number): ReturnType<NativeIterator["nextv"]>;
  /** The total number of entries that `nextv` has returned so far. */
  readonly count: number;
  close(): Promise<void>;
}

export interface IteratorEvents {
  /** Called with the number and size of the entries that an iterator has read. Each entry has its own buffers. */
  readonly onIterated?: (count: number, sizeBytes: number) => void;
  /** Called with the bytes that a closed iterator holds until the next full garbage collection. */
  readonly onAbandoned?: (sizeBytes: number) => void;
}

export class LevelIterator implements StoreIterator {
  readonly #native: NativeIterator;
  readonly #events: IteratorEvents;
  #leftCount: number;
  #lastSliceBytes = 0;
  #longestSliceCount = 0;

  /** `limit` is the most entries to return. `native` must have been created with the same limit. */
  constructor(native: NativeIterator, limit: number, events: IteratorEvents) {
    this.#native = native;
    this.#leftCount = limit;
    this.#events = events;
    // At the limit, read one more entry to surface any error.
    // Do so inside `nextv`, so that closing the database waits for this read too.
    const read = native._nextv.bind(native);
    native._nextv = async (count) => {
      const slice = await read(count);
      if (native.count + slice.length === limit) await read(1);
      return slice;
    };
  }

  async next(count: number, maxBytes = Number.POSITIVE_INFINITY): Promise<StoreEntry[]> {
    const wantedCount = Math.min(count, this.#leftCount);
    const entries: StoreEntry[] = [];
    let sizeBytes = 0;
    // One read may not be enough, because the library returns fewer entries once they exceed `highWaterMarkBytes`.
    while (entries.length < wantedCount && sizeBytes < maxBytes) {
      const slice = await this.#read(wantedCount - entries.length);
      if (slice.length === 0) break;
      for (const [key, value] of slice) {
        entries.push({ key, value });
        sizeBytes += value.length;
      }
    }
    this.#leftCount -= entries.length;
    if (this.#leftCount === 0) this.#lastSliceBytes = 0;
    this.#events.onIterated?.(entries.length, sizeBytes);
    return entries;
  }

  async close(): Promise<void> {
    // The library keeps a copy of the last slice after `close`. If that slice is large, replace it by reading a single entry.
    // The entry is not needed, so errors are ignored.
    if (this.#lastSliceBytes >= REPLACED_FROM_BYTES) await this.#read(1).catch(() => undefined);
    await this.#native.close();
    this.#events.onAbandoned?.(ITERATOR_BYTES + ENTRY_BYTES * this.#longestSliceCount + this.#lastSliceBytes);
  }

  async #read(count: number): ReturnType<NativeIterator["nextv"]> {
    const slice = await this.#native.nextv(count);
    // Leave `#lastSliceBytes` unchanged after an empty read, because the library may still hold its copy of the previous slice.
    if (slice.length === 0) return slice;
    this.#lastSliceBytes = slice.reduce((sum, [key, value]) => sum + key.length + value.length, 0);
    this.#longestSliceCount = Math.max(this.#longestSliceCount, slice.length);
    return slice;
  }
}
