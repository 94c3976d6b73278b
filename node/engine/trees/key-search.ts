/**
 * The state of a search for a key, from the root of a keyed tree down to a leaf.
 * The search compares four-byte key prefixes (page.ts).
 * In a large collection, each probed slot is a CPU cache miss. So the first probe in a page is interpolated between the bounds
 * from the pages above.
 * This works because hashes, and most scores, are evenly distributed.
 * With other prefixes, it costs a few more probes than a binary search.
 */

import { readU32 } from "../../base/bytes/bytes.ts";

const EMPTY = Buffer.alloc(0);
const TWO_32 = 0x1_0000_0000;
/** The distances of the probes that follow a guess. If the guess is off by more than LAST_STEP, a binary search takes over. */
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
