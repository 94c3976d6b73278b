/**
 * Reads a key range of LevelDB in slices, and works around two problems of the LevelDB library.
 *
 * The library keeps an off-heap copy of an iterator's last slice, even after `close`, until a full garbage collection. V8 does
 * not count that memory, so scanning or deleting gigabytes would exhaust the node's memory.
 * This class keeps the copy small, and reports its size to `onAbandoned`.
 *
 * LevelDB skips an unreadable block, and the library reports the error only when a read runs into the end of the range or the
 * limit. So a read that reaches its limit asks for one more entry. That also empties the copy.
 */

import type { StoreEntry, StoreIterator } from "../store/store.ts";

/** The LevelDB library's memory overhead for each entry, and for each iterator. */
const ENTRY_BYTES = 64;
const ITERATOR_BYTES = 1024;
/**
 * If the last slice has at least this size, `close` reads one more entry to replace the library's copy of the slice.
 * That costs a round trip to the library's thread.
 */
const REPLACED_FROM_BYTES = 8 * 1024;

export interface NativeIterator {
  nextv(count: number): Promise<readonly (readonly [Buffer, Buffer])[]>;
  /** The library's internal read. `nextv` calls it unless `count` has reached the iterator's limit. */
  _nextv(count: number): ReturnType<NativeIterator["nextv"]>;
  /** The entries that `nextv` has returned. */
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
    // At the limit, read one more entry to surface any error. Do so inside `nextv`, so that closing the database waits for this
    // read too.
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
    // The library ends a slice early at its high-water mark.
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
    // This read only shrinks the library's copy of the last slice, so its errors are ignored.
    if (this.#lastSliceBytes >= REPLACED_FROM_BYTES) await this.#read(1).catch(() => undefined);
    await this.#native.close();
    this.#events.onAbandoned?.(ITERATOR_BYTES + ENTRY_BYTES * this.#longestSliceCount + this.#lastSliceBytes);
  }

  async #read(count: number): ReturnType<NativeIterator["nextv"]> {
    const slice = await this.#native.nextv(count);
    // At the end of the range, the library may keep its copy of the previous slice, so keep counting that slice.
    if (slice.length === 0) return slice;
    this.#lastSliceBytes = slice.reduce((sum, [key, value]) => sum + key.length + value.length, 0);
    this.#longestSliceCount = Math.max(this.#longestSliceCount, slice.length);
    return slice;
  }
}
