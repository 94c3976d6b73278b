/**
 * A set of keys, packed into one buffer. Keys can be looked up by hash, or read in order.
 * Each key has a type and a number. The number is the key's expiry, or its position in an overlay (overlay-keys.ts).
 *
 * Keys are merge-sorted as they arrive, into runs whose lengths are powers of two. For example, 13 keys form runs of 8, 4 and 1.
 * A run has at most 2^14 keys. So a key takes part in at most 14 merges, and no merge takes long.
 *
 *   entry   key length u16, type u8, 1 byte unused, number f64, hash u32, key space u32, key, zeros up to a multiple of 4 bytes
 *
 * An entry is identified by its offset, which never changes. Its key space and key together form its index key.
 */

import { assert } from "../../base/assert.ts";
import { compareRanges, copyRange } from "../../base/bytes/bytes.ts";
import type { Keyspace } from "../../meta/tables/databases.ts";

const TYPE_AT = 2;
const NUMBER_AT = 4;
const HASH_AT = 12;
const KEYSPACE_AT = 16;
const KEY_AT = 20;
/** At either of these limits, a block is full, and callers start a new block. This bounds the copying when a block's buffer grows. */
const FULL = { count: 64 * 1024, sizeBytes: 2 * 1024 * 1024 };
const FIRST = { count: 8, sizeBytes: 256 };
/** The most keys in a sorted run. The merge that produces such a run takes a quarter of a millisecond. */
const MAX_RUN = 16 * 1024;
/** New keys are sorted as soon as this many have been added, because they are then still in the CPU cache. */
const SORTED_TOGETHER = 128;
/** A JavaScript loop compares the first this many bytes of two keys. `Buffer.compare` compares the rest. */
const LOOP_COMPARE_BYTES = 128;
/** The memory that each entry takes in `#table` and `#order`. */
const LOOKUP_BYTES = 20;

const NO_TABLE = new Int32Array(2);
const leftHalf = new Int32Array(MAX_RUN / 2);

/** A record's key with its hash and key space. The fields match OverlayEntry, so that such an entry can be passed directly. */
export interface HashedKey {
  readonly hash: number;
  readonly keyspace: Keyspace;
  readonly keyBuf: Buffer;
  readonly keyStart: number;
  readonly keyEnd: number;
}

export class KeyBlock {
  /** Set from the moment that a flush freezes the block. A frozen block must not change. */
  isFrozen = false;
  count = 0;
  buf = Buffer.allocUnsafeSlow(FIRST.sizeBytes);
  #view = new DataView(this.buf.buffer);
  #length = 0;
  /** The offsets of the entries. The first `#sortedCount` offsets are arranged in sorted runs. */
  #order = new Int32Array(FIRST.count);
  #sortedCount = 0;
  /**
   * A hash table of (hash, offset + 1) pairs with open addressing, at most half full.
   * `find` fills it lazily, because adding a new key needs no lookup.
   */
  #table = NO_TABLE;
  /** The entries before this offset in `buf` have been added to `#table`. The next `find` adds the others. */
  #enteredLength = 0;

  get isFull(): boolean {
    return this.count >= FULL.count || this.#length >= FULL.sizeBytes;
  }

  get sizeBytes(): number {
    return this.#length + LOOKUP_BYTES * this.count;
  }

  /** Returns the offset of the key's entry, or −1. */
  find({ hash, keyspace, keyBuf, keyStart, keyEnd }: HashedKey): number {
    if (this.#enteredLength < this.#length) this.#fillTable();
    const table = this.#table;
    const mask = table.length - 1;
    for (let place = (hash << 1) & mask; table[place + 1] !== 0; place = (place + 2) & mask) {
      const at = (table[place + 1] as number) - 1;
      if (table[place] !== (hash | 0) || this.keyspaceOf(at) !== keyspace) continue;
      if (compareRanges(this.buf, at + KEY_AT, this.keyEnd(at), keyBuf, keyStart, keyEnd) === 0) return at;
    }
    return -1;
  }

  /** Adds a key that is not in the block yet, and returns its entry's offset. The caller must then call `set`. */
  add({ hash, keyspace, keyBuf, keyStart, keyEnd }: HashedKey): number {
    const at = this.#length;
    const end = padded(at + KEY_AT + keyEnd - keyStart);
    if (end > this.buf.length) this.#growBuffer(end);
    if (this.count === this.#order.length) this.#growOrder();
    const view = this.#view;
    view.setUint32(end - 4, 0);
    view.setUint16(at, keyEnd - keyStart, true);
    view.setInt32(at + HASH_AT, hash, true);
    view.setUint32(at + KEYSPACE_AT, keyspace);
    copyRange(keyBuf, keyStart, keyEnd, this.buf, at + KEY_AT);
    this.#length = end;
    this.#order[this.count++] = at;
    if (this.count - this.#sortedCount >= SORTED_TOGETHER) this.#sort();
    return at;
  }

  set(at: number, type: number, number: number): void {
    assert(!this.isFrozen, "a frozen block does not change");
    this.buf[at + TYPE_AT] = type;
    this.#view.setFloat64(at + NUMBER_AT, number, true);
  }

  typeOf(at: number): number {
    return this.buf[at + TYPE_AT] as number;
  }

  numberOf(at: number): number {
    return this.#view.getFloat64(at + NUMBER_AT, true);
  }

  keyspaceOf(at: number): Keyspace {
    return this.#view.getUint32(at + KEYSPACE_AT);
  }

  keyStart(at: number): number {
    return at + KEY_AT;
  }

  keyEnd(at: number): number {
    return at + KEY_AT + this.#view.getUint16(at, true);
  }

  /** Returns the offsets of all entries, one sorted run after another. The array is valid until the next `add`. */
  sorted(): Int32Array {
    this.#sort();
    return this.#order;
  }

  /** Returns the end of the sorted run that starts at position `from`. */
  runEnd(from: number): number {
    return from + Math.min(MAX_RUN, 1 << (31 - Math.clz32(this.count - from)));
  }

  #sort(): void {
    while (this.#sortedCount < this.count) {
      const end = ++this.#sortedCount;
      for (let width = 1; width < MAX_RUN && (end & width) === 0; width *= 2) this.#merge(end - width, width);
    }
  }

  /** Merges the runs of `width` entries on both sides of `middle`. */
  #merge(middle: number, width: number): void {
    const order = this.#order;
    if (this.#isBefore(order[middle - 1] as number, order[middle] as number)) return;
    let out = middle - width;
    for (let i = 0; i < width; i++) leftHalf[i] = order[out + i] as number;
    let left = 0;
    for (let right = middle; left < width && right < middle + width;) {
      const one = leftHalf[left] as number;
      const other = order[right] as number;
      if (this.#isBefore(one, other)) {
        order[out++] = one;
        left++;
      } else {
        order[out++] = other;
        right++;
      }
    }
    while (left < width) order[out++] = leftHalf[left++] as number;
  }

  /** Compares two entries by key space, then by key. The zero padding after a key allows comparing four bytes at a time. */
  #isBefore(one: number, other: number): boolean {
    const view = this.#view;
    const oneLength = view.getUint16(one, true);
    const otherLength = view.getUint16(other, true);
    const end = KEY_AT + Math.min(oneLength, otherLength, LOOP_COMPARE_BYTES);
    for (let i = KEYSPACE_AT; i < end; i += 4) {
      const oneWord = view.getUint32(one + i);
      const otherWord = view.getUint32(other + i);
      if (oneWord !== otherWord) return oneWord < otherWord;
    }
    if (end < KEY_AT + LOOP_COMPARE_BYTES) return oneLength < otherLength;
    return this.buf.compare(this.buf, other + end, this.keyEnd(other), one + end, this.keyEnd(one)) < 0;
  }

  #growBuffer(leastBytes: number): void {
    const larger = Buffer.allocUnsafeSlow(Math.max(leastBytes, 2 * this.buf.length));
    this.buf.copy(larger, 0, 0, this.#length);
    this.buf = larger;
    this.#view = new DataView(larger.buffer);
  }

  #growOrder(): void {
    const order = new Int32Array(2 * this.count);
    order.set(this.#order);
    this.#order = order;
  }

  #fillTable(): void {
    if (this.#table.length < 4 * this.count) {
      this.#table = new Int32Array(4 * this.#order.length);
      this.#enteredLength = 0;
    }
    for (let at = this.#enteredLength; at < this.#length; at = padded(this.keyEnd(at))) {
      enter(this.#table, this.#view.getInt32(at + HASH_AT, true), at + 1);
    }
    this.#enteredLength = this.#length;
  }
}

function padded(offset: number): number {
  return (offset + 3) & ~3;
}

function enter(table: Int32Array, hash: number, value: number): void {
  const mask = table.length - 1;
  let place = (hash << 1) & mask;
  while (table[place + 1] !== 0) place = (place + 2) & mask;
  table[place] = hash;
  table[place + 1] = value;
}
