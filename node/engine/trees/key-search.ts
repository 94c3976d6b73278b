/**
 * The state of a search for a key, from the root of a keyed tree down to a leaf. It compares four-byte key prefixes (page.ts).
 *
 * In a large collection, each comparison is a CPU cache miss. To need fewer of them, the search guesses the key's position in
 * each page, by interpolating between the bounds that the parent pages give.
 * The guess is good for hashes and most scores, which are evenly distributed.
 * For other keys, it costs a few more comparisons than a binary search.
 */

import { readU32 } from "../../base/bytes/bytes.ts";

const EMPTY = Buffer.alloc(0);
const TWO_32 = 0x1_0000_0000;
/**
 * After probing its guess, a search moves towards the key in growing steps, from FIRST_STEP up to LAST_STEP elements.
 * It then continues as a binary search.
 */
export const FIRST_STEP = 4;
export const LAST_STEP = 16;

/**
 * Returns the first four bytes of a key as a number. A shorter key is padded with zeros.
 * Prefixes sort like their keys, except for ties.
 */
export function prefixOf(buf: Buffer, start: number, end: number): number {
  if (end - start >= 4) return readU32(buf, start);
  let prefix = 0;
  for (let i = 0; i < 4; i++) prefix = prefix * 256 + (start + i < end ? (buf[start + i] as number) : 0);
  return prefix;
}

export class KeySearch {
  /** The key is `buf[start, end)`. */
  buf: Buffer = EMPTY;
  start = 0;
  end = 0;
  prefix = 0;
  /** The prefixes of all keys below the current page lie in [low, high]. */
  low = 0;
  high = TWO_32;

  /** Starts a search for the key `buf[start, end)` at the root. */
  begin(buf: Buffer, start: number, end: number): void {
    this.buf = buf;
    this.start = start;
    this.end = end;
    this.prefix = prefixOf(buf, start, end);
    this.low = 0;
    this.high = TWO_32;
  }

  /** Estimates the search key's index among `count` evenly distributed keys. Returns -1 if the bounds allow no estimate. */
  guessAmong(count: number): number {
    const span = this.high - this.low;
    if (span <= 0) return -1;
    return Math.min(Math.floor(((this.prefix - this.low) / span) * count), count - 1);
  }
}
