/**
 * Counts and finds bits in a buffer. Bit 0 is the most significant one of the first byte, as in Redis's bitmaps. Ranges are
 * [from, to) in bits, and not empty. Positions can exceed 2^32, so the code divides them instead of using 32-bit shifts.
 */

/** From this size on, creating a DataView to read four bytes at a time pays off. */
const LEAST_VIEWED_BYTES = 32;

/** The number of set bits in a range. */
export function countSetBits(buf: Buffer, from: number, to: number): number {
  const first = Math.floor(from / 8);
  const end = Math.ceil(to / 8);
  let count = 0;
  let at = first;
  if (end - first >= LEAST_VIEWED_BYTES) {
    const words = new DataView(buf.buffer, buf.byteOffset, buf.length);
    for (; at + 4 <= end; at += 4) count += countInWord(words.getInt32(at, true));
  }
  for (; at < end; at++) count += countInWord(buf[at] as number);
  const before = (buf[first] as number) >>> (8 - (from % 8));
  const behind = (buf[end - 1] as number) & ((1 << (8 * end - to)) - 1);
  return count - countInWord(before) - countInWord(behind);
}

/** Returns the position of the first bit of a range that equals `bit`, or -1. */
export function findBit(bit: 0 | 1, buf: Buffer, from: number, to: number): number {
  // Bytes are inverted in a search for 0, so that a set bit is looked for in both cases.
  const inversion = bit === 1 ? 0 : 0xff;
  const end = Math.ceil(to / 8);
  let at = Math.floor(from / 8);
  let byte = ((buf[at] as number) ^ inversion) & (0xff >>> (from % 8));
  if (byte === 0) {
    at = skipBytes(inversion, buf, at + 1, end);
    if (at === end) return -1;
    byte = (buf[at] as number) ^ inversion;
  }
  const position = 8 * at + Math.clz32(byte) - 24;
  return position < to ? position : -1;
}

/** Returns the offset of the first byte in `buf[start, end)` that differs from `skipped`, or `end`. */
function skipBytes(skipped: number, buf: Buffer, start: number, end: number): number {
  let at = start;
  if (end - start >= LEAST_VIEWED_BYTES) {
    const words = new DataView(buf.buffer, buf.byteOffset, buf.length);
    const skippedWord = Math.imul(skipped, 0x01010101);
    while (at + 4 <= end && words.getInt32(at, true) === skippedWord) at += 4;
  }
  while (at < end && buf[at] === skipped) at++;
  return at;
}

/** Counts the set bits of a word. It sums them in pairs, then in nibbles, and adds the bytes with one multiplication. */
function countInWord(word: number): number {
  const pairs = (word - ((word >>> 1) & 0x55555555)) | 0;
  const nibbles = (pairs & 0x33333333) + ((pairs >>> 2) & 0x33333333);
  return Math.imul((nibbles + (nibbles >>> 4)) & 0x0f0f0f0f, 0x01010101) >>> 24;
}
