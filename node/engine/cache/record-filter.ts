/**
 * A Bloom filter of records, by their generations and hashes. Nothing is ever removed from it, so it can become saturated.
 */

import type { Generation } from "../format/key-codec.ts";

const MAX_BYTES = 256 * 1024 * 1024;

export class RecordFilter {
  /** The memory that the filter takes now. */
  sizeBytes = 0;
  readonly #wordCount: number;
  /**
   * The filter's bits, allocated at the first `add`.
   * A record sets up to four bits of one word, so a lookup touches one CPU cache line.
   */
  #words: Int32Array | undefined;

  /** The filter's size is the largest power of two that fits in `limitBytes`. */
  constructor(limitBytes: number) {
    this.#wordCount = 2 ** Math.floor(Math.log2(Math.max(1, Math.min(MAX_BYTES, limitBytes) / 4)));
  }

  /** `hash` is the salted hash of the cache entry. */
  add(generation: Generation, hash: number): void {
    this.#words ??= new Int32Array(this.#wordCount);
    this.sizeBytes = 4 * this.#wordCount;
    const mixed = mix(generation, hash);
    const at = mixed & (this.#words.length - 1);
    this.#words[at] = (this.#words[at] as number) | bitsOf(mixed);
  }

  mayHave(generation: Generation, hash: number): boolean {
    const words = this.#words;
    if (words === undefined) return false;
    const mixed = mix(generation, hash);
    return (bitsOf(mixed) & ~(words[mixed & (words.length - 1)] as number)) === 0;
  }
}

function mix(generation: Generation, hash: number): number {
  return hash ^ Math.imul(generation, 0x85ebca6b);
}

/** Returns a word with up to four bits set. The shift counts need no mask, because `<<` uses only their low five bits. */
function bitsOf(mixed: number): number {
  const spread = Math.imul(mixed ^ (mixed >>> 16), 0x9e3779b1);
  return (1 << (spread >>> 27)) | (1 << (spread >>> 22)) | (1 << (spread >>> 17)) | (1 << (spread >>> 12));
}
