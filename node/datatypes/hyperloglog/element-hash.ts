/**
 * Hashes an element for a HyperLogLog. The hash selects a register, and the value ("rank") to which that register is raised.
 * It is Austin Appleby's MurmurHash64A with Redis's seed.
 * It is computed in 32-bit halves, because each BigInt operation allocates.
 */

import { readI32LE } from "../../base/bytes/bytes.ts";

/** The low bits of the hash choose the register. */
export const INDEX_BITS = 14;
export const REGISTER_COUNT = 1 << INDEX_BITS;
/** The highest value ("rank") that an element can give a register. It occurs if all hash bits above the register index are 0. */
export const MAX_RANK = 64 - INDEX_BITS + 1;

const SEED = 0xadc83b19 | 0;
const FACTOR_HIGH = 0xc6a4a793 | 0;
const FACTOR_LOW = 0x5bd1e995;
/** A 64-bit right shift by 47 equals the high 32-bit half shifted right by this amount. */
const SHIFT = 47 - 32;

/**
 * Hashes the element `buf[start, end)`, and returns `(rank << INDEX_BITS) | register`.
 * The rank is the 1-based position of the lowest set bit among the hash bits above the register index.
 */
export function placeElement(buf: Buffer, start: number, end: number): number {
  let high = productHigh(0, end - start);
  let low = Math.imul(end - start, FACTOR_LOW) ^ SEED;
  let at = start;
  for (; at + 8 <= end; at += 8) {
    const readLow = readI32LE(buf, at);
    const mixedHigh = productHigh(readI32LE(buf, at + 4), readLow);
    const mixedLow = Math.imul(readLow, FACTOR_LOW) ^ (mixedHigh >>> SHIFT);
    low ^= Math.imul(mixedLow, FACTOR_LOW);
    high = productHigh(high ^ productHigh(mixedHigh, mixedLow), low);
    low = Math.imul(low, FACTOR_LOW);
  }
  if (at < end) {
    for (let i = 0; at + i < end; i++) {
      if (i < 4) low ^= (buf[at + i] as number) << (8 * i);
      else high ^= (buf[at + i] as number) << (8 * (i - 4));
    }
    high = productHigh(high, low);
    low = Math.imul(low, FACTOR_LOW);
  }
  low ^= high >>> SHIFT;
  high = productHigh(high, low);
  low = Math.imul(low, FACTOR_LOW) ^ (high >>> SHIFT);
  return (low & (REGISTER_COUNT - 1)) | (rankOf(high, low >>> INDEX_BITS) << INDEX_BITS);
}

function rankOf(high: number, restOfLow: number): number {
  if (restOfLow !== 0) return 32 - Math.clz32(restOfLow & -restOfLow);
  return high === 0 ? MAX_RANK : 64 - INDEX_BITS - Math.clz32(high & -high);
}

/** Multiplies the 64-bit number `high:low` by the hash's constant factor. Returns bits 32 to 63 of the product. */
function productHigh(high: number, low: number): number {
  // `carry` is the upper 32 bits of `low * FACTOR_LOW`. As a double, that product is off by at most 2^10.
  // Subtracting its exact lower 32 bits leaves nearly a multiple of 2^32, so dividing and rounding gives the exact result.
  const carry = (((low >>> 0) * FACTOR_LOW - (Math.imul(low, FACTOR_LOW) >>> 0)) / 0x1_0000_0000 + 0.5) | 0;
  return (carry + Math.imul(low, FACTOR_HIGH) + Math.imul(high, FACTOR_LOW)) | 0;
}
