/**
 * Reads Redis's compact encodings of small collections: listpack, ziplist, zipmap and intset (docs/formats/dump.md).
 * A DUMP payload holds such a "pack" as one string. The readers return its elements as strings, and validate it as Redis does
 * with `sanitize-dump-payload yes`. Sizes and counts in the headers are little-endian.
 */

import { ByteRange } from "../collections/collection.ts";
import { ByteCursor, refuseUnless, spellInteger } from "./rdb-reader.ts";

export interface Pack {
  /** Points `out` at the next string. Returns false at the end. @throws RefusedPayload */
  next(out: ByteRange): boolean;
}

export const PACK_END = 0xff;
/** The count in a pack's header when the real count does not fit 16 bits. */
export const UNKNOWN_COUNT = 0xffff;
/** The sizes of the integers that follow the listpack tags 0xf1 to 0xf4. */
export const LISTPACK_INTEGER_BYTES: readonly number[] = [2, 3, 4, 8];

const ZIPLIST_INTEGER_BYTES: Readonly<Record<number, number>> = { 192: 2, 208: 4, 224: 8, 240: 3, 254: 1 };
/** In a ziplist or zipmap, this byte announces a four-byte length. */
const LONG_LENGTH = 254;

/** Whether the cursor is at the end mark, which must be the last byte. */
function isAtEnd(cursor: ByteCursor): boolean {
  refuseUnless(cursor.at < cursor.end);
  if (cursor.buf[cursor.at] !== PACK_END) return false;
  refuseUnless(cursor.at === cursor.end - 1);
  return true;
}

function readShortOrLong(cursor: ByteCursor): number {
  const first = cursor.u8();
  refuseUnless(first !== PACK_END);
  return first === LONG_LENGTH ? cursor.unsigned(4) : first;
}

/** Reads a listpack: size u32 · count u16 · entries · ff. Example: `a`, 5 → 0c 00 00 00 02 00 81 61 02 05 01 ff. */
export class Listpack implements Pack {
  readonly #cursor: ByteCursor;
  readonly #statedCount: number;
  readonly #text = new ByteRange();
  #count = 0;

  constructor(range: ByteRange) {
    this.#cursor = new ByteCursor(range);
    refuseUnless(this.#cursor.unsigned(4) === range.end - range.start);
    this.#statedCount = this.#cursor.unsigned(2);
  }

  get isDone(): boolean {
    if (!isAtEnd(this.#cursor)) return false;
    refuseUnless(this.#statedCount === UNKNOWN_COUNT || this.#statedCount === this.#count);
    return true;
  }

  next(out: ByteRange): boolean {
    if (this.isDone) return false;
    const value = this.#readEntry(out);
    if (value !== undefined) spellInteger(value, out);
    return true;
  }

  /** Reads the next entry, and refuses the payload unless it is an integer. */
  integer(): number | bigint {
    const value = this.#readEntry(this.#text);
    refuseUnless(value !== undefined);
    return value;
  }

  /** Reads one entry. Returns its value if it is an integer. Otherwise points `out` at its string and returns undefined. */
  #readEntry(out: ByteRange): number | bigint | undefined {
    const cursor = this.#cursor;
    const start = cursor.at;
    const tag = cursor.u8();
    let value: number | bigint | undefined;
    if (tag < 0x80) value = tag;
    else if (tag < 0xc0) cursor.take(tag & 0x3f, out);
    else if (tag < 0xe0) value = (((tag << 8) | cursor.u8()) << 19) >> 19;
    else if (tag < 0xf0) cursor.take(((tag & 0x0f) << 8) | cursor.u8(), out);
    else if (tag === 0xf0) cursor.take(cursor.unsigned(4), out);
    else {
      refuseUnless(tag <= 0xf4);
      value = cursor.signed(LISTPACK_INTEGER_BYTES[tag - 0xf1] as number);
    }
    this.#checkBackLength(cursor.at - start);
    this.#count++;
    return value;
  }

  /** Checks the size that ends each entry. It is stored in 7-bit groups, and all bytes but the first have their top bit set. */
  #checkBackLength(sizeBytes: number): void {
    const cursor = this.#cursor;
    let value = cursor.u8();
    // The first byte may be zero only for the sizes 2^14 - 1, 2^21 - 1 and 2^28 - 1.
    // Redis 7.0 writes an extra leading zero byte for these sizes, and Redis 8.8 does not.
    refuseUnless(
      value < 0x80 && (value > 0 || sizeBytes === 0x3fff || sizeBytes === 0x1fffff || sizeBytes === 0xfffffff),
    );
    while (value < sizeBytes) {
      const group = cursor.u8();
      refuseUnless(group >= 0x80);
      value = 0x80 * value + (group & 0x7f);
    }
    refuseUnless(value === sizeBytes);
  }
}

/**
 * Reads a ziplist: size u32 · last entry's offset u32 · count u16 · entries · ff.
 * Each entry begins with the size of the one before.
 */
export class Ziplist implements Pack {
  readonly #cursor: ByteCursor;
  readonly #lastStart: number;
  readonly #statedCount: number;
  #count = 0;
  #previousBytes = 0;

  constructor(range: ByteRange) {
    this.#cursor = new ByteCursor(range);
    refuseUnless(this.#cursor.unsigned(4) === range.end - range.start);
    this.#lastStart = range.start + this.#cursor.unsigned(4);
    this.#statedCount = this.#cursor.unsigned(2);
    refuseUnless(this.#lastStart < range.end);
  }

  next(out: ByteRange): boolean {
    const cursor = this.#cursor;
    const start = cursor.at;
    if (isAtEnd(cursor)) {
      refuseUnless(this.#count === 0 || this.#lastStart === start - this.#previousBytes);
      refuseUnless(this.#statedCount === UNKNOWN_COUNT || this.#statedCount === this.#count);
      return false;
    }
    refuseUnless(readShortOrLong(cursor) === this.#previousBytes);
    const tag = cursor.u8();
    if (tag < 0x40) cursor.take(tag, out);
    else if (tag < 0x80) cursor.take(((tag & 0x3f) << 8) | cursor.u8(), out);
    else if (tag < 0xc0) cursor.take(cursor.u32(), out);
    else if (tag >= 0xf1 && tag <= 0xfd) spellInteger(tag - 0xf1, out);
    else {
      const size = ZIPLIST_INTEGER_BYTES[tag];
      refuseUnless(size !== undefined);
      spellInteger(cursor.signed(size), out);
    }
    this.#previousBytes = cursor.at - start;
    this.#count++;
    return true;
  }
}

/** Reads a zipmap: count of pairs u8 · pairs · ff. Each pair is: length · field · length · padding size u8 · value · padding. */
export class Zipmap implements Pack {
  readonly #cursor: ByteCursor;
  readonly #statedPairs: number;
  #count = 0;

  constructor(range: ByteRange) {
    this.#cursor = new ByteCursor(range);
    this.#statedPairs = this.#cursor.u8();
  }

  next(out: ByteRange): boolean {
    const cursor = this.#cursor;
    if (isAtEnd(cursor)) {
      refuseUnless(this.#statedPairs === LONG_LENGTH || 2 * this.#statedPairs === this.#count);
      return false;
    }
    const size = readShortOrLong(cursor);
    const unusedBytes = this.#count++ % 2 === 1 ? cursor.u8() : 0;
    cursor.take(size, out);
    cursor.skip(unusedBytes);
    return true;
  }
}

/** Reads an intset: bytes per integer u32 · count u32 · the integers in ascending order. */
export class Intset implements Pack {
  readonly #cursor: ByteCursor;
  readonly #width: number;
  #previous: number | bigint = Number.NEGATIVE_INFINITY;

  constructor(range: ByteRange) {
    const cursor = new ByteCursor(range);
    this.#cursor = cursor;
    this.#width = cursor.unsigned(4);
    refuseUnless(this.#width === 2 || this.#width === 4 || this.#width === 8);
    refuseUnless(cursor.unsigned(4) * this.#width === cursor.end - cursor.at);
  }

  next(out: ByteRange): boolean {
    if (this.#cursor.at === this.#cursor.end) return false;
    const value = this.#cursor.signed(this.#width);
    refuseUnless(value > this.#previous);
    this.#previous = value;
    spellInteger(value, out);
    return true;
  }
}
