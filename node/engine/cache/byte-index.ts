/**
 * The hash index of the cache. It finds an entry by generation, kind (record or page), hash and key.
 * Keys are compared in place, so a lookup allocates nothing.
 * The index uses open addressing in typed arrays. A bucket is called a place.
 * The index consists of parts that grow separately, so no insert rehashes more than one part.
 * A part has at most 2^16 places. A full part of that size is split by one more bit of the hash (extendible hashing).
 * A lookup pins the chunk of the entry that it finds (slab.ts).
 *
 * Invariants
 * - The top bits of an entry's mixed hash (`mixEntryHash`) select its part.
 * - No place between an entry's home place and its actual place is empty. A removal shifts entries back, and leaves no tombstone.
 * - A part's load factor is at most 0.7.
 */

import { readU32, readU48 } from "../../base/bytes/bytes.ts";
import {
  ENTRY_HEADER_BYTES,
  FLAG_PAGE,
  KEY_LENGTH_MASK,
  mixEntryHash,
  PAGE_KEY_BYTES,
  type PageKey,
  WORD_FLAGS,
  WORD_GENERATION,
  WORD_HASH,
} from "./cache-entry.ts";
import type { Ref, Slab } from "./slab.ts";

const FIRST_PLACES = 256;
/** The most buckets in one part of the index. Rehashing a part of this size takes under a millisecond. */
const MAX_PLACES = 1 << 16;
const MAX_LOAD = 0.7;
/**
 * `findPage` uses these two constants to guess where a cached page ends, given only the size of its slab item.
 * A page starts at PAGE_VALUE_OFFSET in its item, and its length is usually a multiple of PAGE_STEP_BYTES (page.ts).
 */
const PAGE_VALUE_OFFSET = ENTRY_HEADER_BYTES + PAGE_KEY_BYTES;
const PAGE_STEP_BYTES = 512;
/** The initial and the maximum number of buckets in the `#pages` table. The maximum takes 4 MiB. Beyond it, pages share buckets. */
const FIRST_PAGE_PLACES = 256;
const MAX_PAGE_PLACES = 1 << 20;
/**
 * The buckets that the `#pages` table has for each cached page.
 * The table needs spare buckets because it is indexed by page number, and not every page of a tree is cached.
 */
const PLACES_PER_PAGE = 4;
/** How much of an entry a lookup prefetches: three CPU cache lines. The processor prefetches the rest of a longer value by itself. */
const TOUCHED_BYTES = 160;
const KEY_MASK = FLAG_PAGE | KEY_LENGTH_MASK;

class Part {
  /** Two words for each bucket: the ref and the mixed hash. Ref 0 marks an empty bucket. */
  table: Int32Array;
  mask: number;
  count = 0;
  growAt: number;
  /** All entries in this part have the same top `depth` bits in their hashes. */
  readonly depth: number;

  constructor(places: number, depth: number) {
    this.table = new Int32Array(2 * places);
    this.mask = places - 1;
    this.growAt = Math.floor(places * MAX_LOAD);
    this.depth = depth;
  }

  add(ref: Ref, mixed: number): void {
    const { table, mask } = this;
    let at = mixed & mask;
    while (table[2 * at] !== 0) at = (at + 1) & mask;
    table[2 * at] = ref;
    table[2 * at + 1] = mixed;
    this.count++;
  }
}

/** The fields that identify a cache entry. `pageFlag` is FLAG_PAGE or 0. */
interface LoadedKey {
  readonly generation: number;
  readonly pageFlag: number;
  readonly hash: number;
  readonly key: Buffer;
}

export class ByteIndex {
  count = 0;
  /** The memory of the whole index: the hash tables of all parts, and `#pages`. */
  sizeBytes = 4 * FIRST_PAGE_PLACES;
  readonly #slab: Slab;
  /** The parts, indexed by the top `#depth` bits of the mixed hash. */
  #directory: Part[];
  #depth = 0;
  /**
   * A table of the refs of cached pages, which `findPage` tries before the hash index.
   * Consecutive pages of a tree get adjacent buckets, so lookups cause fewer CPU cache misses than in the hash index.
   * Two pages can map to the same bucket, so a lookup must compare the key.
   * Invariant: a bucket holds 0, or the ref of an entry that is in the index. So removing an entry must also clear its bucket.
   */
  #pages = new Int32Array(FIRST_PAGE_PLACES);
  #pageCount = 0;
  /** The generation of the key that is being looked up. */
  #generation = 0;
  /** A dummy field. Lookups prefetch memory by reading it, and store the result here so that V8 does not remove the read. */
  touched = 0;

  constructor(slab: Slab) {
    this.#slab = slab;
    this.#directory = [this.#newPart(FIRST_PLACES, 0)];
  }

  /** The entry of the record whose key is `buf[start, end)`, or 0. */
  find(generation: number, hash: number, buf: Buffer, start: number, end: number): Ref {
    this.#generation = generation | 0;
    return this.#findIn(mixEntryHash(hash, generation, 0), end - start, buf, start, end);
  }

  /** Returns the cache's entry for a record or page that was just read from the database, or 0 if it has none. */
  findLoaded({ generation, pageFlag, hash, key }: LoadedKey): Ref {
    this.#generation = generation | 0;
    return this.#findIn(mixEntryHash(hash, generation, pageFlag), pageFlag | key.length, key, 0, key.length);
  }

  /** Returns the entry of `#generation` with this mixed hash and key, or 0. `keyWord` combines the page flag and the key's length. */
  #findIn(mixed: number, keyWord: number, buf: Buffer, start: number, end: number): Ref {
    const part = this.#directory[(mixed >>> 1) >>> (31 - this.#depth)] as Part;
    const { table, mask } = part;
    for (let at = mixed & mask; ; at = (at + 1) & mask) {
      const ref = table[2 * at] as number;
      if (ref === 0) return 0;
      if (table[2 * at + 1] !== mixed) continue;
      const chunk = this.#slab.chunkOf(ref);
      const word = this.#slab.wordOf(ref);
      // Prefetch the value, which is read next. Its CPU cache misses then overlap with the miss on the header.
      const last = word + (Math.min(chunk.itemBytes, TOUCHED_BYTES) >> 2) - 1;
      this.touched = ((chunk.words[last] as number) ^ (chunk.words[(word + last) >> 1] as number)) & 1;
      if (((chunk.words[word + WORD_FLAGS] as number) & KEY_MASK) !== keyWord) continue;
      if (chunk.words[word + WORD_GENERATION] !== this.#generation) continue;
      if (!hasBytes(chunk.buf, (word << 2) + ENTRY_HEADER_BYTES, buf, start, end)) continue;
      this.#slab.pin(chunk);
      return ref;
    }
  }

  /**
   * Returns the ref of a cached page, or 0 if the page is not cached.
   * `accessBeforeEnd` is a prefetch hint, or 0: the caller will first read that many bytes before the page's end.
   * The prefetch guesses the page's length, so that it need not wait for the CPU to load the entry's header.
   */
  findPage(generation: number, key: PageKey, accessBeforeEnd: number): Ref {
    const { tree, page } = key;
    const place = this.#pagePlace(generation, tree, page);
    const known = this.#pages[place] as number;
    if (known !== 0) {
      const chunk = this.#slab.chunkOf(known);
      const word = this.#slab.wordOf(known);
      if (accessBeforeEnd !== 0) {
        const length = chunk.itemBytes - ((chunk.itemBytes - PAGE_VALUE_OFFSET) % PAGE_STEP_BYTES);
        this.touched = chunk.buf[(word << 2) + Math.max(0, length - accessBeforeEnd)] as number;
      }
      // Check that the bucket holds the wanted page.
      // No two pages of a tree have the same hash, so the page number need not be compared.
      if (
        chunk.words[word + WORD_HASH] === (key.hash | 0) &&
        chunk.words[word + WORD_GENERATION] === (generation | 0) &&
        readU48(chunk.buf, (word << 2) + ENTRY_HEADER_BYTES) === tree
      ) {
        this.#slab.pin(chunk);
        return known;
      }
    }
    const { bytes, hash } = key;
    this.#generation = generation | 0;
    const mixed = mixEntryHash(hash, generation, FLAG_PAGE);
    const ref = this.#findIn(mixed, FLAG_PAGE | PAGE_KEY_BYTES, bytes, 0, PAGE_KEY_BYTES);
    if (ref !== 0) this.#pages[place] = ref;
    return ref;
  }

  /** Adds an entry that is not in the index yet. Its header and key must already be written. */
  insert(ref: Ref): void {
    const mixed = this.#mixedOf(ref);
    let part = this.#partOf(mixed);
    while (part.count >= part.growAt) {
      this.#grow(part, mixed);
      part = this.#partOf(mixed);
    }
    part.add(ref, mixed);
    this.count++;
    if (!this.#setPage(ref, ref)) return;
    this.#pageCount++;
    this.#growPages();
  }

  /** Whether the index lists `ref` under the hash `mixed`. It does not read the slab, so `ref` may point at freed memory. */
  has(ref: Ref, mixed: number): boolean {
    const { table, mask } = this.#partOf(mixed);
    for (let at = mixed & mask; table[2 * at] !== 0; at = (at + 1) & mask) {
      if (table[2 * at] === ref) return table[2 * at + 1] === mixed;
    }
    return false;
  }

  /** Removes an entry from the index. This reads the entry's header, so call it before freeing the entry. */
  remove(ref: Ref): void {
    if (this.#setPage(ref, 0)) this.#pageCount--;
    const mixed = this.#mixedOf(ref);
    const part = this.#partOf(mixed);
    const { table, mask } = part;
    let hole = this.#placeOf(part, ref, mixed);
    part.count--;
    this.count--;
    for (let at = (hole + 1) & mask; table[2 * at] !== 0; at = (at + 1) & mask) {
      const home = (table[2 * at + 1] as number) & mask;
      if (((at - home) & mask) < ((at - hole) & mask)) continue;
      table[2 * hole] = table[2 * at] as number;
      table[2 * hole + 1] = table[2 * at + 1] as number;
      hole = at;
    }
    table[2 * hole] = 0;
  }

  /** Records that an entry has moved from `from` to `to`, with the same key. The header at `to` must already be written. */
  replace(from: Ref, to: Ref): void {
    this.#setPage(to, to);
    const mixed = this.#mixedOf(to);
    const part = this.#partOf(mixed);
    part.table[2 * this.#placeOf(part, from, mixed)] = to;
  }

  /**
   * Returns a page's bucket in `#pages`. The generation is mixed in because every slot numbers its trees from 1.
   * Only the low 32 bits of `generation` and `tree` are used.
   */
  #pagePlace(generation: number, tree: number, page: number): number {
    const first = Math.imul(tree + Math.imul(generation, 0x10001), 0x9e3779b1) >>> (Math.clz32(this.#pages.length) + 1);
    return (first + page) & (this.#pages.length - 1);
  }

  /** If the entry at `ref` is a page, stores `by` in its bucket of `#pages` and returns true. Returns false for a record. */
  #setPage(ref: Ref, by: Ref): boolean {
    const { words, buf } = this.#slab.chunkOf(ref);
    const word = this.#slab.wordOf(ref);
    if (((words[word + WORD_FLAGS] as number) & FLAG_PAGE) === 0) return false;
    const at = (word << 2) + ENTRY_HEADER_BYTES;
    const generation = words[word + WORD_GENERATION] as number;
    this.#pages[this.#pagePlace(generation, readU32(buf, at + 2), readU32(buf, at + 6))] = by;
    return true;
  }

  /** Doubles `#pages` if it is too small for the cached pages. The new table starts empty, and lookups fill it. */
  #growPages(): void {
    const { length } = this.#pages;
    if (PLACES_PER_PAGE * this.#pageCount <= length || length === MAX_PAGE_PLACES) return;
    this.sizeBytes += 4 * length;
    this.#pages = new Int32Array(2 * length);
  }

  #mixedOf(ref: Ref): number {
    const { words } = this.#slab.chunkOf(ref);
    const word = this.#slab.wordOf(ref);
    const pageFlag = (words[word + WORD_FLAGS] as number) & FLAG_PAGE;
    return mixEntryHash(words[word + WORD_HASH] as number, words[word + WORD_GENERATION] as number, pageFlag);
  }

  #partOf(mixed: number): Part {
    return this.#directory[(mixed >>> 1) >>> (31 - this.#depth)] as Part;
  }

  #placeOf(part: Part, ref: Ref, mixed: number): number {
    const { table, mask } = part;
    let at = mixed & mask;
    while (table[2 * at] !== ref) at = (at + 1) & mask;
    return at;
  }

  #newPart(places: number, depth: number): Part {
    this.sizeBytes += 8 * places;
    return new Part(places, depth);
  }

  #grow(part: Part, mixed: number): void {
    const places = part.mask + 1;
    if (places < MAX_PLACES) {
      const grown = this.#newPart(2 * places, part.depth);
      for (let i = 0; i < part.table.length; i += 2) {
        if (part.table[i] !== 0) grown.add(part.table[i] as number, part.table[i + 1] as number);
      }
      this.#put(grown, mixed);
    } else {
      this.#split(part, mixed);
    }
    this.sizeBytes -= 8 * places;
  }

  #split(part: Part, mixed: number): void {
    if (part.depth === this.#depth) {
      this.#directory = this.#directory.flatMap((each) => [each, each]);
      this.#depth++;
    }
    const depth = part.depth + 1;
    const bit = 1 << (32 - depth);
    const low = this.#newPart(MAX_PLACES, depth);
    const high = this.#newPart(MAX_PLACES, depth);
    for (let i = 0; i < part.table.length; i += 2) {
      if (part.table[i] === 0) continue;
      const each = part.table[i + 1] as number;
      (each & bit ? high : low).add(part.table[i] as number, each);
    }
    this.#put(low, mixed & ~bit);
    this.#put(high, mixed | bit);
  }

  /** Points `#directory` at `part` for all hashes that have the same top `part.depth` bits as `mixed`. */
  #put(part: Part, mixed: number): void {
    const span = 1 << (this.#depth - part.depth);
    const first = Math.floor(((mixed >>> 1) >>> (31 - this.#depth)) / span) * span;
    for (let i = 0; i < span; i++) this.#directory[first + i] = part;
  }
}

function hasBytes(bytes: Buffer, offset: number, buf: Buffer, start: number, end: number): boolean {
  let at = offset;
  for (let i = start; i < end; i++) if (buf[i] !== bytes[at++]) return false;
  return true;
}
