/**
 * The frame of a payload of Redis's DUMP, and the writer of its fields. Nodes and `pika import` both make such payloads.
 *
 *   type u8 · value · RDB version u16 · CRC-64 u64 of all before it        (both little-endian)
 *
 * Example: the string `10` in version 10 → 00 c0 0a 0a 00 6e 9f 57 45 0e ae 63 bb. docs/formats/dump.md has the grammar.
 */

import { finishSteps, type Steps } from "../steps.ts";
import { ByteWriter } from "./byte-writer.ts";
import { crc64 } from "./crc64.ts";

export const RDB_FOOTER_BYTES = 10;

/** The first byte of a payload. */
export const RDB_TYPE = {
  string: 0,
  list: 1,
  set: 2,
  zsetWithTexts: 3,
  hash: 4,
  zset: 5,
  oldModule: 6,
  module: 7,
  hashZipmap: 9,
  listZiplist: 10,
  intset: 11,
  zsetZiplist: 12,
  hashZiplist: 13,
  quicklist1: 14,
  stream1: 15,
  hashListpack: 16,
  zsetListpack: 17,
  quicklist2: 18,
  stream2: 19,
  setListpack: 20,
  stream3: 21,
  valkeyHashWithExpiries: 22,
  hashWithExpiries: 24,
  hashListpackWithExpiries: 25,
  stream4: 26,
  stream5: 27,
  templateHashListpack: 29,
  templateHash: 31,
} as const;

const INITIAL_BYTES = 1024;
/** Bytes whose checksum is computed between two pauses. */
const CHECKED_BYTES = 32 * 1024;
const MAX_LENGTH_BYTES = 9;
/** RDB stores a string as an integer if it spells a 32-bit number. This is the length of the longest such string, `-2147483648`. */
const MAX_INTEGER_DIGITS = 11;

/** The RDB version of the payload `buf[start, end)`; undefined where it is too short or its checksum is wrong. */
export function readRdbVersion(buf: Buffer, start: number, end: number): number | undefined {
  return finishSteps(readRdbVersionInSteps(buf, start, end));
}

export function* readRdbVersionInSteps(buf: Buffer, start: number, end: number): Steps<number | undefined> {
  if (end - start < RDB_FOOTER_BYTES) return undefined;
  if (buf.readBigUInt64LE(end - 8) !== (yield* checksumOf(buf, start, end - 8))) return undefined;
  return buf.readUInt16LE(end - RDB_FOOTER_BYTES);
}

function* checksumOf(buf: Buffer, start: number, end: number): Steps<bigint> {
  let crc = 0n;
  for (let at = start; at < end; at += CHECKED_BYTES) {
    if (at > start) yield;
    crc = crc64(buf, at, Math.min(end, at + CHECKED_BYTES), crc);
  }
  return crc;
}

export class RdbWriter {
  readonly bytes: ByteWriter = new ByteWriter(Buffer.allocUnsafe(INITIAL_BYTES));

  /** @param type the RDB type byte that starts a DUMP payload. Omit it to write bare fields, as a part of a larger RDB file. */
  constructor(type?: number) {
    if (type !== undefined) this.bytes.u8(type);
  }

  /** A length, a count, or any other unsigned number of up to 64 bits. */
  length(value: number | bigint): void {
    const { bytes } = this;
    if (value < 0x40) bytes.u8(Number(value));
    else if (value < 0x4000) bytes.u16(0x4000 | Number(value));
    else if (value <= 0xffffffff) {
      bytes.u8(0x80);
      bytes.u32(Number(value));
    } else {
      bytes.u8(0x81);
      bytes.reserve(8);
      bytes.length = bytes.buf.writeBigUInt64BE(BigInt(value), bytes.length);
    }
  }

  /** Writes a string, uncompressed. A string that spells a 32-bit integer is encoded as that integer. */
  string(buf: Buffer, start = 0, end = buf.length): void {
    const value = end - start <= MAX_INTEGER_DIGITS ? parseInt32(buf, start, end) : undefined;
    const { bytes } = this;
    if (value === undefined) {
      this.beginString(end - start);
      bytes.raw(buf, start, end);
      return;
    }
    const form = value === (value << 24) >> 24 ? 0 : value === (value << 16) >> 16 ? 1 : 2;
    bytes.u8(0xc0 | form);
    for (let i = 0; i < 1 << form; i++) bytes.u8(value >> (8 * i));
  }

  /**
   * Writes a string's length. The caller then writes the content to `bytes`.
   * It also reserves room for `trailingBytes` and the footer, so that the buffer need not grow and copy a long string again.
   */
  beginString(sizeBytes: number, trailingBytes = 0): void {
    this.bytes.reserve(MAX_LENGTH_BYTES + sizeBytes + trailingBytes + RDB_FOOTER_BYTES);
    this.length(sizeBytes);
  }

  double(value: number): void {
    const { bytes } = this;
    bytes.reserve(8);
    bytes.length = bytes.buf.writeDoubleLE(value, bytes.length);
  }

  /** Appends a little-endian 64-bit integer. RDB uses this form for times in milliseconds and for the checksum. */
  fixed(value: bigint): void {
    const { bytes } = this;
    bytes.reserve(8);
    bytes.length = bytes.buf.writeBigUInt64LE(value, bytes.length);
  }

  /** Appends the RDB version and the checksum, and returns the complete payload. */
  finish(version: number): Buffer {
    return finishSteps(this.finishInSteps(version));
  }

  *finishInSteps(version: number): Steps<Buffer> {
    const { bytes } = this;
    bytes.u8(version);
    bytes.u8(version >>> 8);
    this.fixed(yield* checksumOf(bytes.buf, 0, bytes.length));
    return bytes.written();
  }
}

/** Parses `buf[start, end)` as a 32-bit integer. Returns undefined unless the text is in canonical decimal form. */
function parseInt32(buf: Buffer, start: number, end: number): number | undefined {
  const first = buf[start] === 0x2d ? start + 1 : start;
  if (first >= end || (buf[first] === 0x30 && end - start > 1)) return undefined;
  let value = 0;
  for (let at = first; at < end; at++) {
    const digit = (buf[at] as number) - 0x30;
    if (digit < 0 || digit > 9) return undefined;
    value = 10 * value + digit;
  }
  if (first > start) value = -value;
  return (value | 0) === value ? value : undefined;
}
