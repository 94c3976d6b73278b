/**
 * Reads the fields of an RDB file (docs/formats/dump.md) through a small buffer, the window. Malformed data throws DamagedFile.
 * Lengths in the file are not trusted.
 * Memory is allocated only for bytes that the file has, and only when a caller asks for them.
 */

import { RdbReader, RefusedPayload } from "../../node/datatypes/dump/rdb-reader.ts";
import type { ByteSource } from "./input-file.ts";

/** The error for a malformed file. Its message is printed after the file's name, as in "dump.rdb is damaged at offset 9: …". */
export class DamagedFile extends Error {}

export function damageAt(offset: number, problem: string): DamagedFile {
  return new DamagedFile(`is damaged at offset ${offset}: ${problem}`);
}

/** The header of a string in an RDB file. */
export interface StringHead {
  readonly form: "plain" | "integer" | "lzf";
  /** The number of bytes that the string takes in the file, after its header. */
  readonly storedBytes: number;
  /** The string's size after decoding. For a string that is stored as an integer, this is an upper bound. */
  readonly sizeBytes: number;
}

const WINDOW_BYTES = 128 * 1024;
/** The minimum size of the read buffer. It must fit the longest fixed-size field, which is a stream id. */
const MIN_WINDOW_BYTES = 16;
const STRING_AS_LZF = 0xc3;
const MAX_INTEGER_DIGITS = 11;

export class FileCursor {
  readonly file: ByteSource;
  offset: number;
  /** A running total over all strings read or skipped so far: their decompressed size minus their size in the file. */
  growthBytes = 0;
  readonly #window: Buffer;
  #windowStart = 0;
  #windowEnd = 0;

  /** @param expectedBytes how many bytes the caller will read in sequence. It limits the size of the read buffer. */
  constructor(file: ByteSource, offset: number, expectedBytes = WINDOW_BYTES) {
    this.file = file;
    this.offset = offset;
    this.#window = Buffer.allocUnsafe(Math.max(MIN_WINDOW_BYTES, Math.min(expectedBytes, WINDOW_BYTES)));
  }

  skip(sizeBytes: number): void {
    if (sizeBytes > this.file.sizeBytes - this.offset) {
      throw new DamagedFile(`is truncated or damaged: it ends at offset ${this.file.sizeBytes}`);
    }
    this.offset += sizeBytes;
  }

  u8(): number {
    return this.#window[this.#field(1)] as number;
  }

  /** `i32` and `i64` read little-endian integers. */
  i32(): number {
    return this.#window.readInt32LE(this.#field(4));
  }

  i64(): bigint {
    return this.#window.readBigInt64LE(this.#field(8));
  }

  /** Reads a stream entry id that is stored as 16 raw bytes. */
  rawId(): bigint {
    const at = this.#field(16);
    return (this.#window.readBigUInt64BE(at) << 64n) | this.#window.readBigUInt64BE(at + 8);
  }

  /** Reads a length or a count. The result is inexact above 2^53, but no file is that large. */
  length(): number {
    return Number(this.#number(this.u8()));
  }

  /** Like `length`, but keeps all 64 bits. */
  exact(): bigint {
    return BigInt(this.#number(this.u8()));
  }

  skipLengths(count: number): void {
    for (let left = count; left > 0; left--) this.length();
  }

  take(sizeBytes: number): Buffer {
    const start = this.offset;
    this.skip(sizeBytes);
    return this.since(start);
  }

  /** Returns a copy of the bytes from `start` up to the cursor. */
  since(start: number): Buffer {
    const out = Buffer.allocUnsafe(this.offset - start);
    if (start < this.#windowStart || this.offset > this.#windowEnd) this.file.read(out, start);
    else this.#window.copy(out, 0, start - this.#windowStart, this.offset - this.#windowStart);
    return out;
  }

  stringHead(): StringHead {
    const first = this.u8();
    if (first < 0xc0) {
      const sizeBytes = Number(this.#number(first));
      return { form: "plain", storedBytes: sizeBytes, sizeBytes };
    }
    if (first < STRING_AS_LZF) return { form: "integer", storedBytes: 1 << (first & 3), sizeBytes: MAX_INTEGER_DIGITS };
    if (first > STRING_AS_LZF) throw damageAt(this.offset - 1, "a string has an unknown encoding");
    return { form: "lzf", storedBytes: this.length(), sizeBytes: this.length() };
  }

  /** Moves the cursor past a string, and returns the string's decoded size. */
  skipString(): number {
    const { form, storedBytes, sizeBytes } = this.stringHead();
    this.skip(storedBytes);
    if (form === "lzf") this.growthBytes += Math.max(0, sizeBytes - storedBytes);
    return sizeBytes;
  }

  /** Reads a string, and decompresses it if needed. @throws RefusedPayload if it cannot be decompressed. */
  string(): Buffer {
    const start = this.offset;
    this.skipString();
    const { buf, start: from, end } = createReader(this.since(start)).string();
    return buf.subarray(from, end);
  }

  /** Reads a string that is not part of a value, such as a key. Skips it and returns undefined if it is larger than `maxBytes`. */
  stringUpTo(maxBytes: number): Buffer | undefined {
    const start = this.offset;
    if (this.skipString() > maxBytes || this.offset - start > 2 * maxBytes) return undefined;
    this.offset = start;
    try {
      return this.string();
    } catch (error) {
      throw error instanceof RefusedPayload ? damageAt(start, "a compressed string cannot be unpacked") : error;
    }
  }

  #number(first: number): number | bigint {
    if (first < 0x40) return first;
    if (first < 0x80) return ((first & 0x3f) << 8) | this.u8();
    if (first === 0x80) return this.#window.readUInt32BE(this.#field(4));
    if (first === 0x81) return this.#window.readBigUInt64BE(this.#field(8));
    throw damageAt(this.offset - 1, "a length has an unknown encoding");
  }

  /**
   * Makes sure that the next `sizeBytes` are in the read buffer, and moves the cursor past them.
   * Returns their offset in that buffer.
   */
  #field(sizeBytes: number): number {
    const start = this.offset;
    this.skip(sizeBytes);
    if (start < this.#windowStart || this.offset > this.#windowEnd) {
      const filled = this.#window.subarray(0, Math.min(this.#window.length, this.file.sizeBytes - start));
      this.file.read(filled, start);
      this.#windowStart = start;
      this.#windowEnd = start + filled.length;
    }
    return start - this.#windowStart;
  }
}

/** Returns an RdbReader for a buffer that was already read from the file. */
export function createReader(buf: Buffer): RdbReader {
  return new RdbReader({ buf, start: 0, end: buf.length }, () => {});
}
