/**
 * The member names of the objects that are open while a text is validated, for finding duplicates.
 *
 * A small object only keeps a fingerprint of each name, and different fingerprints prove that a name is new. Once two
 * fingerprints collide or the object grows large, the object gets a crit-bit tree of its names. Adding a name there costs time in
 * proportion to its length, whatever the other names are. Unlike a hash table, the tree needs no secret and no pause for
 * rehashing. A name includes its quotes, so none is a prefix of another.
 */

import { MAX_DEPTH, MAX_DOCUMENT_BYTES } from "../limits.ts";

/**
 * The fields of a member's row: the offset of its name, and the crit-bit node (BIT and two CHILDREN) that was added with it.
 * The member is always in that node's subtree.
 */
const START = 0;
const BIT = 1;
const CHILDREN = 2;
/** Until the object has a tree, a row holds the name's fingerprint and end offset in place of the node. */
const FINGERPRINT = 1;
const END = 2;
const ROW = 4;
const MAX_SMALL_MEMBERS = 48;
const INITIAL_ROWS = 1024;
/**
 * The growth factor of `#rows`. It is large, so that rows are copied rarely and only a few megabytes at a time.
 * Untouched memory costs nothing.
 */
const GROWTH = 16;
/** An upper bound for the number of members in a document, because names begin at least 4 bytes apart. */
const MAX_ROWS = MAX_DOCUMENT_BYTES / 4 + 1;
const NATIVE_COMPARE_BYTES = 1024;

export class MemberNames {
  /**
   * The members' rows, of which row 0 is unused. A tree link is a row's offset: positive for its inner node, negative for its
   * name.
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

  /** Adds a row to the innermost object's tree. Returns as `add` does. */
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

  /** Returns the offset in `text` of the innermost object's member called `name`, or -1. `name` may point into another text. */
  find(text: Buffer, name: Buffer): number {
    const rows = this.#rows;
    let link = this.#roots[this.#level] as number;
    if (link === 0) {
      // A small object has no tree.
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
