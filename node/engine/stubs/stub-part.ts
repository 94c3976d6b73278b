/**
 * A small hash table of stubs, with linear probing. A stub has four 32-bit words:
 *
 *   words 0, 1   64 bits of the key's fingerprint
 *   word 2       the low 32 bits of the expiry
 *   word 3       the expiry's high 8 bits, the record's length (15), its type (3), and 6 more bits of the fingerprint
 *
 * Invariants
 * 1. A place is empty if its word 3 is 0. No record has the length 0.
 * 2. No place between a stub's home place and its actual place is empty. A removal shifts stubs back.
 * 3. At least one place is empty, so every probe ends.
 */

import { assert } from "../../base/assert.ts";

export const STUB_WORDS = 4;
export const STUB_BYTES = 4 * STUB_WORDS;
/** The bits of word 3 that belong to the fingerprint. */
export const TAG_MASK = 0x3f;
/** Rehashing a part of this size takes about 0.2 ms. */
export const MAX_PLACES = 1 << 14;
const MAX_LOAD = 7 / 8;
/** About what V8 needs for a part, besides its stubs. */
const OBJECT_BYTES = 256;

export function partBytes(placeCount: number): number {
  return OBJECT_BYTES + STUB_BYTES * placeCount;
}

export class StubPart {
  count = 0;
  placeCount: number;
  words: Int32Array;
  /** The parts that take further stubs once this one is full at MAX_PLACES. */
  children: (StubPart | undefined)[] | undefined;

  constructor(placeCount: number) {
    this.placeCount = placeCount;
    this.words = new Int32Array(STUB_WORDS * placeCount);
  }

  get isFull(): boolean {
    return this.count + 1 > MAX_LOAD * this.placeCount;
  }

  /** Returns the offset in `words` of the stub that has the fingerprint of `stub`, or -1. */
  find(stub: Int32Array): number {
    const { words } = this;
    for (let at = this.#homeOf(stub[1] as number); words[at + 3] !== 0; at = this.#after(at)) {
      if (words[at] !== stub[0] || words[at + 1] !== stub[1]) continue;
      if ((((words[at + 3] as number) ^ (stub[3] as number)) & TAG_MASK) === 0) return at;
    }
    return -1;
  }

  /** Adds the stub at `source[from]`, whose fingerprint must not be in the part yet. */
  add(source: Int32Array, from: number): void {
    assert(!this.isFull, "a full part takes no stub");
    let at = this.#homeOf(source[from + 1] as number);
    while (this.words[at + 3] !== 0) at = this.#after(at);
    this.set(at, source, from);
    this.count++;
  }

  set(at: number, source: Int32Array, from: number): void {
    for (let i = 0; i < STUB_WORDS; i++) this.words[at + i] = source[from + i] as number;
  }

  /** Removes the stub at an offset that `find` has returned. */
  remove(offset: number): void {
    const { words } = this;
    const { length } = words;
    let hole = offset;
    for (let at = this.#after(hole); words[at + 3] !== 0; at = this.#after(at)) {
      const home = this.#homeOf(words[at + 1] as number);
      if ((at - home + length) % length < (at - hole + length) % length) continue;
      this.set(hole, words, at);
      hole = at;
    }
    words[hole + 3] = 0;
    this.count--;
  }

  resize(placeCount: number): void {
    assert(placeCount <= MAX_PLACES, "a part is small enough to be rehashed at once");
    const old = this.words;
    this.placeCount = placeCount;
    this.words = new Int32Array(STUB_WORDS * placeCount);
    this.count = 0;
    for (let at = 0; at < old.length; at += STUB_WORDS) if (old[at + 3] !== 0) this.add(old, at);
  }

  #homeOf(word: number): number {
    return STUB_WORDS * (((word >>> 16) * this.placeCount) >>> 16);
  }

  #after(at: number): number {
    return at + STUB_WORDS === this.words.length ? 0 : at + STUB_WORDS;
  }
}
