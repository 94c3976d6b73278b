/**
 * Reads and writes big-endian integers and byte ranges in place. The functions use plain loops.
 * For the few bytes of a key or a field, a loop is several times faster than a native call, and allocates nothing.
 */

import { assert } from "../assert.ts";

export function readU16(buf: Uint8Array, at: number): number {
  return ((buf[at] as number) << 8) | (buf[at + 1] as number);
}

export function readU32(buf: Uint8Array, at: number): number {
  return (
    (((buf[at] as number) << 24) |
      ((buf[at + 1] as number) << 16) |
      ((buf[at + 2] as number) << 8) |
      (buf[at + 3] as number)) >>>
    0
  );
}

/** Reads a signed little-endian 32-bit integer, which is the form in which hash functions consume their input. */
export function readI32LE(buf: Uint8Array, at: number): number {
  return (
    (buf[at] as number) |
    ((buf[at + 1] as number) << 8) |
    ((buf[at + 2] as number) << 16) |
    ((buf[at + 3] as number) << 24)
  );
}

export function readU48(buf: Uint8Array, at: number): number {
  return readU16(buf, at) * 0x100000000 + readU32(buf, at + 2);
}

export function writeU16(buf: Buffer, at: number, value: number): void {
  buf[at] = value >>> 8;
  buf[at + 1] = value;
}

/** Writes a big-endian 32-bit integer, and returns the offset after it. */
export function writeU32(buf: Buffer, at: number, value: number): number {
  buf[at] = value >>> 24;
  buf[at + 1] = value >>> 16;
  buf[at + 2] = value >>> 8;
  buf[at + 3] = value;
  return at + 4;
}

export function writeU48(buf: Buffer, at: number, value: number): void {
  writeU16(buf, at, Math.floor(value / 0x100000000));
  writeU32(buf, at + 2, value >>> 0);
}

/** Reads a big-endian 64-bit integer. Asserts that it is below 2^53, which none of this program's counters comes near. */
export function readU64(buf: Uint8Array, at: number): number {
  const value = readU32(buf, at) * 0x100000000 + readU32(buf, at + 4);
  assert(value <= Number.MAX_SAFE_INTEGER, "a u64 field must fit a safe whole number");
  return value;
}

/** Writes an integer of 0 … 2^53−1, and returns the offset after it. */
export function writeU64(buf: Buffer, at: number, value: number): number {
  assert(Number.isSafeInteger(value) && value >= 0, "a u64 field must be a safe whole number");
  writeU32(buf, at, Math.floor(value / 0x100000000));
  return writeU32(buf, at + 4, value >>> 0);
}

/** Orders two byte ranges: negative, 0 or positive as a comes before, is, or comes after b. */
export function compareRanges(
  a: Buffer,
  aStart: number,
  aEnd: number,
  b: Buffer,
  bStart: number,
  bEnd: number,
): number {
  const aLength = aEnd - aStart;
  const bLength = bEnd - bStart;
  const shared = Math.min(aLength, bLength);
  for (let i = 0; i < shared; i++) {
    const difference = (a[aStart + i] as number) - (b[bStart + i] as number);
    if (difference !== 0) return difference;
  }
  return aLength - bLength;
}

/**
 * Longer ranges are copied with `Buffer.copy`.
 * Up to this size, a plain loop is faster than that call and the view that it allocates.
 */
const NATIVE_COPY_BYTES = 32;

/** Copies a range into `to`, and returns the offset after the copy. */
export function copyRange(from: Buffer, start: number, end: number, to: Buffer, at: number): number {
  if (end - start > NATIVE_COPY_BYTES) {
    from.copy(to, at, start, end);
    return at + end - start;
  }
  let next = at;
  for (let i = start; i < end; i++) to[next++] = from[i] as number;
  return next;
}

/** Returns a copy of `buf[start, end)`. It allocates one object, whereas `Buffer.from` of a subarray allocates two. */
export function copyOfRange(buf: Buffer, start: number, end: number): Buffer {
  const copy = Buffer.allocUnsafe(end - start);
  copyRange(buf, start, end, copy, 0);
  return copy;
}

/**
 * Returns a copy outside Node's buffer pool, for long-lived bytes.
 * A small copy by `Buffer.from` would keep a whole 64 KiB slab alive.
 */
export function copyUnpooled(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy;
}

/** A reference to the bytes `buf[start, end)`, without a copy. */
export interface BufferRange {
  readonly buf: Buffer;
  readonly start: number;
  readonly end: number;
}

/** Returns the range as a Buffer that shares its memory. Nothing is copied. */
export function viewOf({ buf, start, end }: BufferRange): Buffer {
  return buf.subarray(start, end);
}

/** As C's `isspace`. */
export function isSpace(byte: number): boolean {
  return byte === 32 || (byte >= 9 && byte <= 13);
}
