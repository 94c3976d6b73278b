/**
 * This project's own payload format, called the "first format". DUMP wrote it at feature level 1, so old logs and users' files
 * hold it, and RESTORE reads it. docs/formats/dump.md has the grammar:
 *
 *   type u8 (as in a record) · value in inline form, of any length · version u16 (1) · CRC-32 u32 of all before it
 *
 * Example: the string `hi` → 01 68 69 00 01 35 d1 c1 78.
 */

import { assert } from "../../base/assert.ts";
import { crc32 } from "../../base/bytes/crc32.ts";

const VERSION = 1;
const FOOTER_BYTES = 6;
/** A varint of a length or count takes at most this many bytes: 2^35 is beyond any payload. */
const MAX_VARINT_BYTES = 5;

/**
 * Reads the value in a DUMP payload. Every read is bounds-checked although the checksum is correct,
 * because a client can forge it.
 * For a truncated or oversized field, the methods return a failure value and do not throw.
 */
export class DumpReader {
  readonly type: number;
  readonly buf: Buffer;
  /** The bytes that `take` or `takeSized` found. */
  start: number;
  end: number;
  readonly #first: number;
  readonly #limit: number;

  private constructor(buf: Buffer, start: number, limit: number) {
    this.buf = buf;
    this.type = buf[start] as number;
    this.start = this.end = this.#first = start + 1;
    this.#limit = limit;
  }

  /** Returns a reader for the payload `buf[start, end)`, or undefined if its version or checksum is wrong. */
  static open(buf: Buffer, start: number, end: number): DumpReader | undefined {
    if (end - start < 1 + FOOTER_BYTES) return undefined;
    if (buf.readUInt16BE(end - FOOTER_BYTES) !== VERSION) return undefined;
    if (buf.readUInt32BE(end - 4) !== crc32(buf, start, end - 4)) return undefined;
    return new DumpReader(buf, start, end - FOOTER_BYTES);
  }

  /** Goes back to the beginning of the value. */
  rewind(): void {
    this.start = this.end = this.#first;
  }

  /** Bytes that are left. */
  get remaining(): number {
    return this.#limit - this.end;
  }

  /** Reads a varint count of elements or bytes. Returns -1 if it is malformed or exceeds the remaining bytes. */
  takeCount(): number {
    let value = 0;
    let scale = 1;
    for (let i = 0; i < MAX_VARINT_BYTES && this.end < this.#limit; i++) {
      const byte = this.buf[this.end++] as number;
      value += (byte & 0x7f) * scale;
      scale *= 0x80;
      if (byte < 0x80) return value <= this.remaining ? value : -1;
    }
    return -1;
  }

  /** Points `start` and `end` at the next `size` bytes. Returns false if fewer remain. */
  take(size: number): boolean {
    assert(size >= 0, "a number of bytes is not negative");
    if (size > this.remaining) return false;
    this.start = this.end;
    this.end += size;
    return true;
  }

  /** Points `start` and `end` at the next length-prefixed string. Returns false if it is truncated. */
  takeSized(): boolean {
    const size = this.takeCount();
    return size >= 0 && this.take(size);
  }
}
