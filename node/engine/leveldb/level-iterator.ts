/**
 * A range of LevelDB, read in slices. The library keeps a copy of an iterator's last slice outside the heap, also after
 * `close`, until a full collection finds the iterator. V8 does not know of that memory and has no reason for such a
 * collection, so deleting or scanning gigabytes would fill the node. Here the copy is made small, and what is left is reported.
 *
 * LevelDB skips a block that it cannot read, and the library reports that only when it finds the end of the range or of
 * the limit. So a read that reaches its limit asks for one more entry, which also empties the copy.
 */

import type { StoreEntry, StoreIterator } from "../store/store.ts";

/** What the library keeps of each entry beside its bytes, and of each iterator. */
const ENTRY_BYTES = 64;
const ITERATOR_BYTES = 1024;
/** A last slice of this size is replaced by one more entry, which costs a trip to the library's thread. */
const REPLACED_FROM_BYTES = 8 * 1024;

export interface NativeIterator {
  nextv(count: number): Promise<readonly (readonly [Buffer, Buffer])[]>;
  /** What `nextv` calls, unless it has counted that the limit is reached. */
  _nextv(count: number): ReturnType<NativeIterator["nextv"]>;
  /** The entries that `nextv` has returned. */
  readonly count: number;
  close(): Promise<void>;
}

export interface IteratorEvents {
  /** Is notified of the entries that an iterator has read. Each has buffers of its own. */
  readonly onIterated?: (count: number, sizeBytes: number) => void;
  /** Is notified of the bytes that a closed iterator holds until the next full collection. */
  readonly onAbandoned?: (sizeBytes: number) => void;
}

export class LevelIterator implements StoreIterator {
  readonly #native: NativeIterator;
  readonly #events: IteratorEvents;
  #leftCount: number;
  #lastSliceBytes = 0;
  #longestSliceCount = 0;

  /** @param limit the most entries that it gives. The library's iterator must have the same. */
  constructor(native: NativeIterator, limit: number, events: IteratorEvents) {
    this.#native = native;
    this.#leftCount = limit;
    this.#events = events;
    // Within `nextv`, so that closing the database waits for the further read too.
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
    // Nobody wants that entry, so nobody needs to know that it could not be read.
    if (this.#lastSliceBytes >= REPLACED_FROM_BYTES) await this.#read(1).catch(() => undefined);
    await this.#native.close();
    this.#events.onAbandoned?.(ITERATOR_BYTES + ENTRY_BYTES * this.#longestSliceCount + this.#lastSliceBytes);
  }

  async #read(count: number): ReturnType<NativeIterator["nextv"]> {
    const slice = await this.#native.nextv(count);
    // At the end of the range the library may answer without touching its copy.
    if (slice.length === 0) return slice;
    this.#lastSliceBytes = slice.reduce((sum, [key, value]) => sum + key.length + value.length, 0);
    this.#longestSliceCount = Math.max(this.#longestSliceCount, slice.length);
    return slice;
  }
}
