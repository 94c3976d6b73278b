/**
 * Hashes the items of a Bloom filter with Austin Appleby's MurmurHash3_x86_128, and derives any number of 32-bit words from that.
 * The seed is 0 and not the table's hash key, so that a filter still works after it is copied to another table.
 */

const C1 = 0x239b961b;
const C2 = 0xab0e9789 | 0;
const C3 = 0x38b34ae5;
const C4 = 0xa1e38b93 | 0;
const GOLDEN_RATIO = 0x9e3779b9 | 0;

export class ItemHash {
  /** The 128-bit hash of the item last passed to `take`. */
  readonly lanes = new Int32Array(4);

  /** Hashes the item `buf[start, end)`. */
  take(buf: Buffer, start: number, end: number): void {
    let h1 = 0;
    let h2 = 0;
    let h3 = 0;
    let h4 = 0;
    for (let at = start; ; at += 16) {
      const k1 = Math.imul(rotate(Math.imul(readWord(buf, at, end), C1), 15), C2);
      const k2 = Math.imul(rotate(Math.imul(readWord(buf, at + 4, end), C2), 16), C3);
      const k3 = Math.imul(rotate(Math.imul(readWord(buf, at + 8, end), C3), 17), C4);
      const k4 = Math.imul(rotate(Math.imul(readWord(buf, at + 12, end), C4), 18), C1);
      if (at + 16 > end) {
        const length = end - start;
        h1 ^= k1 ^ length;
        h2 ^= k2 ^ length;
        h3 ^= k3 ^ length;
        h4 ^= k4 ^ length;
        break;
      }
      h1 = (Math.imul(rotate(h1 ^ k1, 19) + h2, 5) + 0x561ccd1b) | 0;
      h2 = (Math.imul(rotate(h2 ^ k2, 17) + h3, 5) + 0x0bcaa747) | 0;
      h3 = (Math.imul(rotate(h3 ^ k3, 15) + h4, 5) + 0x96cd1c35) | 0;
      h4 = (Math.imul(rotate(h4 ^ k4, 13) + h1, 5) + 0x32ac3b17) | 0;
    }
    h1 = (h1 + h2 + h3 + h4) | 0;
    h2 = mix((h2 + h1) | 0);
    h3 = mix((h3 + h1) | 0);
    h4 = mix((h4 + h1) | 0);
    h1 = (mix(h1) + h2 + h3 + h4) | 0;
    const { lanes } = this;
    lanes[0] = h1;
    lanes[1] = h2 + h1;
    lanes[2] = h3 + h1;
    lanes[3] = h4 + h1;
  }

  /**
   * Derives a number in [0, bound) from the item's hash. Each `index` gives another pseudo-random number.
   * The arithmetic is exact for a `bound` of up to 2^21.
   */
  pick(index: number, bound: number): number {
    const word = mix(((this.lanes[index & 3] as number) + Math.imul(index, GOLDEN_RATIO)) | 0) >>> 0;
    return ((word * bound) / 0x1_0000_0000) | 0;
  }
}

function rotate(word: number, bits: number): number {
  return (word << bits) | (word >>> (32 - bits));
}

/** MurmurHash3's finalizer. */
function mix(word: number): number {
  const first = Math.imul(word ^ (word >>> 16), 0x85ebca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35);
  return second ^ (second >>> 16);
}

/** Reads four bytes as a little-endian word. Bytes from `end` on count as 0. */
function readWord(buf: Buffer, at: number, end: number): number {
  let word = 0;
  for (let i = Math.min(at + 4, end) - 1; i >= at; i--) word = (word << 8) | (buf[i] as number);
  return word;
}
