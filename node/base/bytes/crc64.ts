/**
 * The CRC-64 that ends a payload of Redis's DUMP: the Jones polynomial, reflected, starting from 0 and not inverted.
 * The remainder is kept as two words of 32 bits and takes eight bytes a step, because a bigint a byte would be far slower.
 * Example: `123456789` → 0xe9c6d914c4b8d9ca.
 */

import { readI32LE } from "./bytes.ts";

const POLYNOMIAL = 0x95ac9329ac4bc9b5n;
const STEP_BYTES = 8;

/** Lookup tables, filled on first use. Entry `256 * k + byte` is the remainder of that byte followed by k zero bytes. */
const LOW = new Int32Array(256 * STEP_BYTES);
const HIGH = new Int32Array(256 * STEP_BYTES);

function fillTables(): void {
  for (let byte = 0; byte < 256; byte++) {
    let rest = BigInt(byte);
    for (let k = 0; k < STEP_BYTES; k++) {
      for (let bit = 0; bit < 8; bit++) rest = rest & 1n ? (rest >> 1n) ^ POLYNOMIAL : rest >> 1n;
      LOW[256 * k + byte] = Number(BigInt.asIntN(32, rest));
      HIGH[256 * k + byte] = Number(rest >> 32n);
    }
  }
}

/**
 * Returns the unsigned CRC-64 of `buf[start, end)`.
 * @param before the CRC-64 of all earlier chunks, when a checksum is computed chunk by chunk.
 */
export function crc64(buf: Uint8Array, start: number, end: number, before = 0n): bigint {
  if (LOW[1] === 0) fillTables();
  let low = Number(BigInt.asIntN(32, before));
  let high = Number(BigInt.asIntN(32, before >> 32n));
  let at = start;
  for (; at + STEP_BYTES <= end; at += STEP_BYTES) {
    const first = low ^ readI32LE(buf, at);
    const second = high ^ readI32LE(buf, at + 4);
    low = lookUp(LOW, first, 1024) ^ lookUp(LOW, second, 0);
    high = lookUp(HIGH, first, 1024) ^ lookUp(HIGH, second, 0);
  }
  for (; at < end; at++) {
    const index = (low ^ (buf[at] as number)) & 255;
    low = ((low >>> 8) | (high << 24)) ^ (LOW[index] as number);
    high = (high >>> 8) ^ (HIGH[index] as number);
  }
  return (BigInt(high >>> 0) << 32n) | BigInt(low >>> 0);
}

/** Returns the contribution of the four bytes of `word` to the CRC. `base` is the offset of the table row for the last byte. */
function lookUp(table: Int32Array, word: number, base: number): number {
  return (
    (table[base + 768 + (word & 255)] as number) ^
    (table[base + 512 + ((word >>> 8) & 255)] as number) ^
    (table[base + 256 + ((word >>> 16) & 255)] as number) ^
    (table[base + (word >>> 24)] as number)
  );
}
