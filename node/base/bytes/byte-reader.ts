/**
 * Reads the fields that ByteWriter writes, in order, from a range of a buffer. The input is untrusted, and nothing is read out of
 * range. Malformed input throws the error that the caller's `fault` function creates, never an assertion.
 */

import { readU16, readU32 } from "./bytes.ts";

const NO_BYTES = Buffer.alloc(0);

export class ByteReader {
  buf: Buffer;
  at = 0;
  end = 0;
  /** Creates the error to throw for malformed input. `problem` is a phrase such as "a payload that ends too early". */
  readonly fault: (problem: string) => Error;

  constructor(fault: (problem: string) => Error, buf: Buffer = NO_BYTES) {
    this.fault = fault;
    this.buf = buf;
    this.end = buf.length;
  }

  /** Reads `buf[start, end)` from now on. */
  reset(buf: Buffer, start: number, end: number): void {
    this.buf = buf;
    this.at = start;
    this.end = end;
  }

  get remaining(): number {
    return this.end - this.at;
  }

  u8(): number {
    this.#want(1);
    return this.buf[this.at++] as number;
  }

  u16(): number {
    return readU16(this.buf, this.skip(2));
  }

  u32(): number {
    return readU32(this.buf, this.skip(4));
  }

  u64(): number {
    const high = this.u32();
    const low = this.u32();
    if (high >= 0x200000) throw this.fault("a number of 2^53 or more");
    return high * 0x100000000 + low;
  }

  varint(): number {
    const first = this.at < this.end ? (this.buf[this.at] as number) : 128;
    if (first >= 128) return this.#longVarint();
    this.at++;
    return first;
  }

  #longVarint(): number {
    let value = 0;
    for (let scale = 1; ; scale *= 128) {
      const byte = this.u8();
      value += (byte & 127) * scale;
      if (value > Number.MAX_SAFE_INTEGER) throw this.fault("a number of 2^53 or more");
      if (byte < 128) return value;
      if (scale > 2 ** 49) throw this.fault("a number of too many bytes");
    }
  }

  /** Reads an item count. Throws if the remaining input is too short for that many items of `minBytes` each. */
  count(minBytes: number): number {
    const count = this.varint();
    if (count * minBytes > this.remaining) throw this.fault("a count of more than its payload holds");
    return count;
  }

  /**
   * Reads the length of a `bytes` field, and checks that its content is complete.
   * The content starts at `at`, and the caller must skip it.
   */
  byteLength(): number {
    const size = this.varint();
    this.#want(size);
    return size;
  }

  /** Reads a byte string with a varint length prefix. Returns a view of the input, not a copy. */
  bytes(): Buffer {
    return this.raw(this.byteLength());
  }

  /** The next `size` bytes as a view. */
  raw(size: number): Buffer {
    return this.buf.subarray(this.skip(size), this.at);
  }

  text(): string {
    return this.bytes().toString("utf8");
  }

  id128(): string {
    return this.buf.toString("hex", this.skip(16), this.at);
  }

  /** Goes past `size` bytes and returns the offset of the first. */
  skip(size: number): number {
    this.#want(size);
    this.at += size;
    return this.at - size;
  }

  /** Throws if any input is left unread. */
  finish(): void {
    if (this.at !== this.end) throw this.fault(`${this.remaining} bytes too many`);
  }

  #want(size: number): void {
    if (size > this.end - this.at) throw this.fault("a payload that ends too early");
  }
}
