/**
 * Lists the dirty cache entries of one slot, in the order in which they became dirty. The list is kept in typed arrays.
 * Invariant: each entry's header stores its position in the list (WORD_DIRTY_POSITION).
 * So the list is updated in O(1) when an entry moves or is removed. The position of a removed entry holds ref 0.
 */

import type { StoreBatch } from "../store/store.ts";
import type { Ref } from "./slab.ts";

const FIRST_CAPACITY = 16;
/** The lowest sort key of a page. A record's sort key is its 32-bit hash, so all pages sort after all records. */
export const PAGE_SORT_BASE = 2 ** 32;
/**
 * How many entries are sorted at a time, which takes about a millisecond.
 * A partial order is enough, because sorting only saves the database work.
 */
export const SORTED_TOGETHER = 16 * 1024;

export class DirtyList {
  refs = new Int32Array(FIRST_CAPACITY);
  /** For each entry, a number that approximates the order of the database keys. Pages sort after records. */
  sortKeys = new Float64Array(FIRST_CAPACITY);
  /** The number of positions in use, including the positions of removed entries. */
  count = 0;
  /** The bytes of the listed entries, including their headers. */
  sizeBytes = 0;
  /** 1 at the position of each record that keeps its stored entry of the expiry index (transactions/expiry-refresh.ts). */
  #kept: Uint8Array<ArrayBuffer> | undefined;

  /** Whether any record has kept its entry. */
  get hasKeptEntries(): boolean {
    return this.#kept !== undefined;
  }

  keepsEntry(position: number): boolean {
    return this.#kept?.[position] === 1;
  }

  setKeepsEntry(position: number, isKept: boolean): void {
    if (isKept) this.#kept ??= new Uint8Array(this.refs.length);
    if (this.#kept !== undefined) this.#kept[position] = Number(isKept);
  }

  /** Adds an entry and returns its position. */
  add(ref: Ref, sortKey: number): number {
    if (this.count === this.refs.length) this.#grow();
    const position = this.count++;
    this.refs[position] = ref;
    this.sortKeys[position] = sortKey;
    return position;
  }

  /** Returns up to SORTED_TOGETHER positions, starting at `from`, in the order of the entries' database keys. */
  order(from: number): Uint32Array {
    // Pack each 33-bit sort key and its offset from `from` into one double, so that a numeric sort orders both.
    const joined = this.sortKeys
      .subarray(from, Math.min(this.count, from + SORTED_TOGETHER))
      .map((key, i) => key * SORTED_TOGETHER + i)
      .sort();
    const order = new Uint32Array(joined.length);
    for (let i = 0; i < order.length; i++) order[i] = from + ((joined[i] as number) % SORTED_TOGETHER);
    return order;
  }

  hasMorePagesThan(limit: number): boolean {
    let pageCount = 0;
    for (let i = 0; i < this.count; i++) {
      if ((this.sortKeys[i] as number) >= PAGE_SORT_BASE && ++pageCount > limit) return true;
    }
    return false;
  }

  #grow(): void {
    const refs = new Int32Array(2 * this.refs.length);
    refs.set(this.refs);
    this.refs = refs;
    const sortKeys = new Float64Array(2 * this.sortKeys.length);
    sortKeys.set(this.sortKeys);
    this.sortKeys = sortKeys;
    this.#kept &&= new Uint8Array(this.#kept.buffer.transfer(refs.length));
  }
}

/**
 * A list of keys, packed into one buffer.
 * One Buffer per key would be wasteful, because there can be a key for every dirty entry, and each is needed only for seconds.
 */
export class KeyPack {
  #bytes = Buffer.alloc(0);
  readonly #ends: number[] = [];

  get count(): number {
    return this.#ends.length;
  }

  add(key: Buffer): void {
    const start = this.#ends.at(-1) ?? 0;
    const end = start + key.length;
    if (end > this.#bytes.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(256, 2 * end));
      this.#bytes.copy(larger, 0, 0, start);
      this.#bytes = larger;
    }
    key.copy(this.#bytes, start);
    this.#ends.push(end);
  }

  addAll(others: KeyPack): void {
    for (let i = 0; i < others.count; i++) this.add(others.at(i));
  }

  /** Returns the key at `position`. The buffer is valid until the next `add`. */
  at(position: number): Buffer {
    return this.#bytes.subarray(this.#ends[position - 1] ?? 0, this.#ends[position]);
  }
}

/**
 * Holds copies of puts and deletes until a flush adds them to its batch.
 * When a command changes an entry that is frozen for a flush, the entry's frozen content is saved here first.
 */
export class EarlyWrites {
  /** The bytes of the copied keys and values. This memory is outside the cache. */
  sizeBytes = 0;
  readonly #operations: { readonly key: Buffer; readonly value: Buffer | undefined }[] = [];

  put(key: Buffer, value: Buffer): void {
    this.#operations.push({ key: Buffer.from(key), value: Buffer.from(value) });
    this.sizeBytes += key.length + value.length;
  }

  delete(key: Buffer): void {
    this.#operations.push({ key: Buffer.from(key), value: undefined });
    this.sizeBytes += key.length;
  }

  addTo(batch: StoreBatch): void {
    for (const { key, value } of this.#operations) {
      if (value) batch.put(key, value);
      else batch.delete(key);
    }
  }
}
