/**
 * A hash table that maps a database and a key to a count.
 * The keys are packed into one buffer, because a Map with string keys would take a fifth of a restore's CPU time.
 *
 * Grammar of an entry: count u48 · database u8 · key length u32 · key.
 */

import { ByteWriter } from "../../../node/base/bytes/byte-writer.ts";
import { type BufferRange, compareRanges, readU32, readU48, writeU48 } from "../../../node/base/bytes/bytes.ts";
import { type HashKey, hash32 } from "../../../node/base/bytes/hash.ts";

const DATABASE_AT = 6;
const LENGTH_AT = 7;
const KEY_AT = 11;
/** The memory that one entry of `#offsets` takes. */
const PLACE_BYTES = 56;

export class KeyCounts {
  readonly #hashKey: HashKey;
  readonly #entries = new ByteWriter();
  /** Maps a key's hash to the offset of its entry. A collision takes the next free number (linear probing). */
  readonly #offsets = new Map<number, number>();

  constructor(hashKey: HashKey) {
    this.#hashKey = hashKey;
  }

  get sizeBytes(): number {
    return this.#entries.length + PLACE_BYTES * this.#offsets.size;
  }

  /** Whether `add` has been called for the key. */
  has(database: number, key: BufferRange): boolean {
    return this.#offsets.size > 0 && this.#offsets.has(this.#findPlace(database, key));
  }

  /** Adds `change` to the key's count, which never falls below 0. Returns the previous count. */
  add(database: number, key: BufferRange, change: number): number {
    const entries = this.#entries;
    const place = this.#findPlace(database, key);
    const offset = this.#offsets.getOrInsert(place, entries.length);
    if (offset === entries.length) {
      entries.u16(0);
      entries.u32(0);
      entries.u8(database);
      entries.u32(key.end - key.start);
      entries.raw(key.buf, key.start, key.end);
    }
    const count = readU48(entries.buf, offset);
    writeU48(entries.buf, offset, Math.max(0, count + change));
    return count;
  }

  #findPlace(database: number, { buf, start, end }: BufferRange): number {
    const stored = this.#entries.buf;
    // Shorten the hash to 30 bits, which V8 stores without allocating an object.
    for (let place = hash32(this.#hashKey, buf, start, end) >>> 2; ; place++) {
      const offset = this.#offsets.get(place);
      if (offset === undefined) return place;
      const keyEnd = offset + KEY_AT + readU32(stored, offset + LENGTH_AT);
      const isSameKey = compareRanges(stored, offset + KEY_AT, keyEnd, buf, start, end) === 0;
      if (isSameKey && stored[offset + DATABASE_AT] === database) return place;
    }
  }
}
