/**
 * Packs the records of one slot into one buffer for a scan, ordered by (hash, key). Records can only be appended.
 * For each record, it keeps the hash, the user key, and the first bytes of the value, which hold the header.
 * So a large scan needs no memory for whole values, and no object per record.
 */

import { copyRange } from "../../base/bytes/bytes.ts";
import { EntryView } from "../../base/bytes/entry-view.ts";
import { recordKeyHash, recordKeyOffset } from "../format/key-codec.ts";
import { scannedBytes } from "../format/record-format.ts";
import type { StoreEntry } from "../store/store.ts";
import type { View } from "../transaction.ts";

const FIRST_BYTES = 1024;
const FIRST_COUNT = 32;

export class RecordPack {
  count = 0;
  #bytes = Buffer.allocUnsafeSlow(FIRST_BYTES);
  #usedBytes = 0;
  #hashes = new Uint32Array(FIRST_COUNT);
  /** Two offsets per record: the start of its key, and the start of its value. A value ends where the next key starts. */
  #offsets = new Uint32Array(2 * FIRST_COUNT);

  /** Appends a stored record. Its key must not sort before the previous record's key. */
  add(entry: StoreEntry): void {
    const { buf, keyStart, keyEnd, valueStart, valueEnd } = entry instanceof EntryView ? entry : viewOfBeginning(entry);
    const userKeyStart = recordKeyOffset(buf, keyStart);
    const keyBytes = keyEnd - userKeyStart;
    const valueBytes = Math.min(valueEnd - valueStart, scannedBytes(buf, valueStart));
    this.#reserve(keyBytes + valueBytes);
    const start = this.#usedBytes;
    copyRange(buf, userKeyStart, keyEnd, this.#bytes, start);
    copyRange(buf, valueStart, valueStart + valueBytes, this.#bytes, start + keyBytes);
    this.#hashes[this.count] = recordKeyHash(buf, keyStart);
    this.#offsets[2 * this.count] = start;
    this.#offsets[2 * this.count + 1] = start + keyBytes;
    this.#usedBytes = start + keyBytes + valueBytes;
    this.count++;
  }

  hashAt(index: number): number {
    return this.#hashes[index] as number;
  }

  /** Returns the index of the first record whose hash is at least `hash`, or `count` if there is none. */
  firstFrom(hash: number): number {
    let low = 0;
    for (let high = this.count; low < high;) {
      const middle = (low + high) >>> 1;
      if (this.hashAt(middle) < hash) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  hasKey(index: number, { buf, start, end }: View): boolean {
    const keyStart = this.#offsets[2 * index] as number;
    if ((this.#offsets[2 * index + 1] as number) - keyStart !== end - start) return false;
    for (let i = start; i < end; i++) if (buf[i] !== this.#bytes[keyStart + i - start]) return false;
    return true;
  }

  /** Points `out` at a record's user key. */
  viewKey(index: number, out: View): void {
    out.buf = this.#bytes;
    out.start = this.#offsets[2 * index] as number;
    out.end = this.#offsets[2 * index + 1] as number;
  }

  /** Points `out` at the first bytes of a record's value, which include the whole header. */
  viewValue(index: number, out: View): void {
    out.buf = this.#bytes;
    out.start = this.#offsets[2 * index + 1] as number;
    out.end = index + 1 < this.count ? (this.#offsets[2 * index + 2] as number) : this.#usedBytes;
  }

  #reserve(sizeBytes: number): void {
    const needed = this.#usedBytes + sizeBytes;
    if (needed > this.#bytes.length) {
      const grown = Buffer.allocUnsafeSlow(Math.max(needed, 2 * this.#bytes.length));
      this.#bytes.copy(grown, 0, 0, this.#usedBytes);
      this.#bytes = grown;
    }
    if (this.count < this.#hashes.length) return;
    this.#hashes = grownTwice(this.#hashes);
    this.#offsets = grownTwice(this.#offsets);
  }
}

/** Copies an entry's key and the start of its value into one buffer. A scan reads only that start (`scannedBytes`). */
function viewOfBeginning({ key, value }: StoreEntry): EntryView {
  const buf = Buffer.concat([key, value], key.length + Math.min(value.length, scannedBytes(value, 0)));
  return new EntryView(buf, 0, key.length, key.length, buf.length);
}

function grownTwice(array: Uint32Array<ArrayBuffer>): Uint32Array<ArrayBuffer> {
  const grown = new Uint32Array(2 * array.length);
  grown.set(array);
  return grown;
}
