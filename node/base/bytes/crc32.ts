/**
 * CRC-32 (IEEE 802.3, the polynomial of zlib and gzip) over a range of a buffer. Short ranges are computed in JavaScript, eight
 * bytes at a time, because creating a subarray and calling native code would take longer. Longer ranges go to zlib.
 * The longest use the faster method in crc32-fold.ts.
 */

import { crc32 as nativeCrc32 } from "node:zlib";
import { FOLD_FROM_BYTES, foldCrc32 } from "./crc32-fold.ts";

/** The input size from which zlib's native function is faster. */
const NATIVE_FROM_BYTES = 256;

const TABLE = makeTables();

function makeTables(): Int32Array {
  const table = new Int32Array(8 * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0xedb88320 : crc >>> 1;
    table[byte] = crc;
  }
  for (let byte = 0; byte < 256; byte++) {
    for (let k = 1; k < 8; k++) {
      const previous = table[(k - 1) * 256 + byte] as number;
      table[k * 256 + byte] = (previous >>> 8) ^ (table[previous & 255] as number);
    }
  }
  return table;
}

/**
 * The CRC-32 of `buf[start, end)` as an unsigned 32-bit number.
 * `seed` is the CRC of the bytes before it (0 for none), as in zlib.
 */
export function crc32(buf: Uint8Array, start: number, end: number, seed = 0): number {
  if (end - start >= NATIVE_FROM_BYTES) return longCrc32(buf.subarray(start, end), seed);
  let crc = ~seed;
  let at = start;
  for (; at + 8 <= end; at += 8) {
    crc ^=
      (buf[at] as number) |
      ((buf[at + 1] as number) << 8) |
      ((buf[at + 2] as number) << 16) |
      ((buf[at + 3] as number) << 24);
    crc =
      (TABLE[768 + (buf[at + 4] as number)] as number) ^
      (TABLE[512 + (buf[at + 5] as number)] as number) ^
      (TABLE[256 + (buf[at + 6] as number)] as number) ^
      (TABLE[buf[at + 7] as number] as number) ^
      (TABLE[1792 + (crc & 255)] as number) ^
      (TABLE[1536 + ((crc >>> 8) & 255)] as number) ^
      (TABLE[1280 + ((crc >>> 16) & 255)] as number) ^
      (TABLE[1024 + (crc >>> 24)] as number);
  }
  for (; at < end; at++) crc = (crc >>> 8) ^ (TABLE[(crc ^ (buf[at] as number)) & 255] as number);
  return ~crc >>> 0;
}

function longCrc32(bytes: Uint8Array, seed: number): number {
  return bytes.length < FOLD_FROM_BYTES ? nativeCrc32(bytes, seed) : foldCrc32(bytes, seed);
}

/** Like `crc32`, but reads from a DataView. Reading words instead of bytes takes half the time. */
export function crc32InView(view: DataView, start: number, end: number): number {
  if (end - start >= 2 * NATIVE_FROM_BYTES) {
    return longCrc32(new Uint8Array(view.buffer, view.byteOffset + start, end - start), 0);
  }
  let crc = -1;
  let at = start;
  for (; at + 8 <= end; at += 8) {
    const low = crc ^ view.getInt32(at, true);
    const high = view.getInt32(at + 4, true);
    crc =
      (TABLE[768 + (high & 255)] as number) ^
      (TABLE[512 + ((high >>> 8) & 255)] as number) ^
      (TABLE[256 + ((high >>> 16) & 255)] as number) ^
      (TABLE[high >>> 24] as number) ^
      (TABLE[1792 + (low & 255)] as number) ^
      (TABLE[1536 + ((low >>> 8) & 255)] as number) ^
      (TABLE[1280 + ((low >>> 16) & 255)] as number) ^
      (TABLE[1024 + (low >>> 24)] as number);
  }
  for (; at < end; at++) crc = (crc >>> 8) ^ (TABLE[(crc ^ view.getUint8(at)) & 255] as number);
  return ~crc >>> 0;
}

/**
 * Returns the CRC-32 of two concatenated buffers, given the CRC of each and the length of the second. A CRC is a polynomial
 * remainder. So the result is `firstCrc` multiplied by x^8 for each byte of the second buffer, XORed with `secondCrc`.
 */
export function joinCrc32(firstCrc: number, secondCrc: number, secondBytes: number): number {
  let share = firstCrc;
  let factor = X_TO_THE_8;
  for (let left = secondBytes; left > 0; left >>>= 1) {
    if (left & 1) share = multiply(share, factor);
    factor = multiply(factor, factor);
  }
  return (share ^ secondCrc) >>> 0;
}

/** The polynomial x^8. This CRC stores polynomials bit-reversed, with x^0 in the highest bit. */
const X_TO_THE_8 = 0x80000000 >>> 8;

/** Multiplies two polynomials modulo the CRC-32 generator polynomial, using Horner's rule. */
function multiply(a: number, b: number): number {
  let product = 0;
  for (let bit = 0; bit < 32; bit++) {
    product = product & 1 ? (product >>> 1) ^ 0xedb88320 : product >>> 1;
    if ((a >>> bit) & 1) product ^= b;
  }
  return product;
}
