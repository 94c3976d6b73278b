/**
 * Finds duplicate member names while a JSON text is validated. It tracks the names of every object that is not closed yet.
 *
 * For a small object, it keeps only a fingerprint of each name. A name with a new fingerprint cannot be a duplicate.
 * If two fingerprints collide or the object grows large, its names move into a crit-bit tree (a binary trie).
 *
 * An insertion there takes time proportional to the name's length, even for crafted input.
 * A hash table would need a secret key for that guarantee, and would block the thread while rehashing.
 * The tree requires that no name is a prefix of another. That holds, because names include their quotes.
 */

import { MAX_DEPTH, MAX_DOCUMENT_BYTES } from "../limits.ts";

/**
 * The indexes of the fields in a member's row. START is the offset of the member's name.
 * Inserting a name adds one inner node to the crit-bit tree: BIT is the bit that it tests, and CHILDREN are its two links.
 * The name always stays somewhere below that node.
 */
const START = 0;
const BIT = 1;
const CHILDREN = 2;
/** A small object has no crit-bit tree yet. Its rows reuse the tree node's fields for the name's fingerprint and end offset. */
const FINGERPRINT = 1;
const END = 2;
const ROW = 4;
const MAX_SMALL_MEMBERS = 48;
const INITIAL_ROWS = 1024;
/**
 * The growth factor of `#rows`. It is large, so that the array is copied only a few times, while it is at most a few megabytes.
 * The unused capacity takes no physical memory until it is written.
 */
const GROWTH = 16;
/** An upper bound for the number of members in a document, because names begin at least 4 bytes apart. */
const MAX_ROWS = MAX_DOCUMENT_BYTES / 4 + 1;
const NATIVE_COMPARE_BYTES = 1024;

export class MemberNames {
  /**
   * One row of ROW integers for each member. A row describes the member's name and one inner node of the crit-bit tree.
   * In the tree, the link `+n` points to the inner node in the row at offset n, and `-n` to the name. Row 0 is unused.
   */
  #rows = new Int32Array(ROW * INITIAL_ROWS);
  #nextRow = ROW;
  readonly #roots = new Int32Array(MAX_DEPTH + 1);
  readonly #firstRows = new Int32Array(MAX_DEPTH + 1);
  #level = 0;

  /** Forgets all objects, and frees the memory that a large one took. */
  clear(): void {
    this.#nextRow = ROW;
    this.#level = 0;
    if (this.#rows.length > ROW * INITIAL_ROWS * GROWTH) this.#rows = new Int32Array(ROW * INITIAL_ROWS);
  }

  openObject(): void {
    this.#roots[++this.#level] = 0;
    this.#firstRows[this.#level] = this.#nextRow;
  }

  closeObject(): void {
    this.#nextRow = this.#firstRows[this.#level--] as number;
  }

  /** Where the latest member of the innermost object begins. */
  get lastStart(): number {
    return this.startOf(this.#nextRow - ROW);
  }

  startOf(member: number): number {
    return this.#rows[member + START] as number;
  }

  /** Returns the end offset of a member, which must not be the latest member of its object. */
  endOf(member: number): number {
    return this.startOf(member + ROW) - 1;
  }

  /**
   * Adds the name `text[start, end)` to the innermost object. Returns the row of the first member with that name, or 0 if the
   * name is new.
   */
  add(text: Buffer, start: number, end: number): number {
    if (this.#nextRow === this.#rows.length) this.#grow();
    const rows = this.#rows;
    const row = this.#nextRow;
    this.#nextRow += ROW;
    rows[row + START] = start;
    if (this.#roots[this.#level] === 0) {
      const firstRow = this.#firstRows[this.#level] as number;
      const fingerprint = fingerprintOf(text, start, end);
      rows[row + FINGERPRINT] = fingerprint;
      rows[row + END] = end;
      let other = firstRow;
      while (rows[other + FINGERPRINT] !== fingerprint) other += ROW;
      if (other === row && row - firstRow < ROW * MAX_SMALL_MEMBERS) return 0;
      for (other = firstRow; other < row; other += ROW) this.#insert(text, other, rows[other + END] as number);
    }
    return this.#insert(text, row, end);
  }

  /**
   * Inserts the name in `row` into the crit-bit tree of the innermost open object.
   * Returns the row of an earlier member with the same name, or 0 if the name is new.
   */
  #insert(text: Buffer, row: number, end: number): number {
    const rows = this.#rows;
    const start = rows[row + START] as number;
    const root = this.#roots[this.#level] as number;
    if (root === 0) {
      this.#roots[this.#level] = -row;
      return 0;
    }
    const bitCount = 8 * (end - start);
    let link = root;
    while (link > 0 && (rows[link + BIT] as number) < bitCount) {
      link = rows[link + CHILDREN + bitAt(text, start, rows[link + BIT] as number)] as number;
    }
    const closest = Math.abs(link);
    const bit = findDifferingBit(text, start, end, rows[closest + START] as number);
    if (bit === bitCount) return closest;
    let parentSlot = 0;
    for (link = root; link > 0 && (rows[link + BIT] as number) < bit; link = rows[parentSlot] as number) {
      parentSlot = link + CHILDREN + bitAt(text, start, rows[link + BIT] as number);
    }
    const side = bitAt(text, start, bit);
    rows[row + BIT] = bit;
    rows[row + CHILDREN + side] = -row;
    rows[row + CHILDREN + 1 - side] = link;
    if (parentSlot === 0) this.#roots[this.#level] = row;
    else rows[parentSlot] = row;
    return 0;
  }

  /**
   * Looks up `name` among the members of the innermost open object. Returns that member's offset in `text`, or -1.
   * `name` need not be a part of `text`.
   */
  find(text: Buffer, name: Buffer): number {
    const rows = this.#rows;
    let link = this.#roots[this.#level] as number;
    if (link === 0) {
      // A small object has no crit-bit tree, so search its members one by one.
      const fingerprint = fingerprintOf(name, 0, name.length);
      for (let row = this.#firstRows[this.#level] as number; row < this.#nextRow; row += ROW) {
        if (rows[row + FINGERPRINT] === fingerprint && isNameAt(text, this.startOf(row), name))
          return this.startOf(row);
      }
      return -1;
    }
    while (link > 0 && (rows[link + BIT] as number) < 8 * name.length) {
      link = rows[link + CHILDREN + bitAt(name, 0, rows[link + BIT] as number)] as number;
    }
    const start = this.startOf(Math.abs(link));
    return isNameAt(text, start, name) ? start : -1;
  }

  #grow(): void {
    const length = this.#rows.length * GROWTH;
    const grown = new Int32Array(length >= ROW * (MAX_ROWS - 1) ? ROW * (MAX_ROWS + 1) : length);
    grown.set(this.#rows);
    this.#rows = grown;
  }
}

/** Mixes the name's length with its first, its middle and its last two bytes. Equal names have equal fingerprints. */
function fingerprintOf(text: Buffer, start: number, end: number): number {
  const first = text[start + 1] as number;
  const middle = text[(start + end) >> 1] as number;
  const last = text[end - 2] as number;
  const beforeLast = text[Math.max(start, end - 3)] as number;
  return ((end - start) << 26) ^ (first << 20) ^ (middle << 14) ^ (beforeLast << 7) ^ last;
}

function isNameAt(text: Buffer, start: number, name: Buffer): boolean {
  return start + name.length <= text.length && name.compare(text, start, start + name.length) === 0;
}

function bitAt(text: Buffer, start: number, bit: number): number {
  return ((text[start + (bit >> 3)] as number) >> (7 - (bit & 7))) & 1;
}

/**
 * Returns the index of the first bit in which `text[start, end)` differs from the name at `other`.
 * If equal, returns the bit length.
 */
function findDifferingBit(text: Buffer, start: number, end: number, other: number): number {
  const length = end - start;
  let i = 1;
  for (; i + NATIVE_COMPARE_BYTES <= length; i += NATIVE_COMPARE_BYTES) {
    const to = i + NATIVE_COMPARE_BYTES;
    if (text.compare(text, other + i, other + to, start + i, start + to) !== 0) break;
  }
  for (; i < length; i++) {
    const difference = (text[start + i] as number) ^ (text[other + i] as number);
    if (difference !== 0) return 8 * i + Math.clz32(difference) - 24;
  }
  return 8 * length;
}
