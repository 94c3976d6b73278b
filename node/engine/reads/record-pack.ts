/**
 * Records of one slot as a scan needs them, in the order of (hash, key), packed into one buffer: hash, user key and
 * the first bytes of the value, which hold its header. A scan of a million records takes the room of its keys, not of
 * its values, and no object for each. Records are only ever added at the end.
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
  /** For each record: where its key starts and where its value does; a value ends where the next key starts. */
  #offsets = new Uint32Array(2 * FIRST_COUNT);

  /** Adds a record of the database; its key is at or behind the last one. */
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

  /** The first record whose hash is at least `hash`; `count` where there is none. */
  firstFrom(hash: number): number {
    let low = 0;
    for (let high = this.count; low < high; ) {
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

  /** Shows the user key of a record. */
  viewKey(index: number, out: View): void {
    out.buf = this.#bytes;
    out.start = this.#offsets[2 * index] as number;
    out.end = this.#offsets[2 * index + 1] as number;
  }

  /** Shows the beginning of a record's value, with all of its header. */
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

/** The key and what a scan needs of the value, in one buffer. */
function viewOfBeginning({ key, value }: StoreEntry): EntryView {
  const buf = Buffer.concat([key, value], key.length + Math.min(value.length, scannedBytes(value, 0)));
  return new EntryView(buf, 0, key.length, key.length, buf.length);
}

function grownTwice(array: Uint32Array<ArrayBuffer>): Uint32Array<ArrayBuffer> {
  const grown = new Uint32Array(2 * array.length);
  grown.set(array);
  return grown;
}
