/**
 * Iterates over a slot's dirty records in hash order, for SCAN. The dirty list is sorted in blocks, which a cursor merges.
 * Entries are only appended to the list. So a full block is sorted once, and reused by every SCAN until the list is flushed.
 */

import { hash32 } from "../../base/bytes/hash.ts";
import { findFirst } from "../../base/find-first.ts";
import { FLAG_PAGE } from "../cache/cache-entry.ts";
import { type DirtyList, PAGE_SORT_BASE } from "../cache/dirty-list.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import type { Ref } from "../cache/slab.ts";
import { saltOf } from "../format/keyspace-salt.ts";
import { HASHES, type ScanStart } from "../reads/loaded-range.ts";
import type { SlotSpace } from "../slot-space.ts";
import { View } from "../transaction.ts";

/** The number of dirty entries in one sorted block. Sorting a block takes about half a millisecond. */
const BLOCK_ENTRIES = 8192;

/**
 * A sorted block of a dirty list's positions, starting at `start`. It stores positions instead of refs, because the cache may
 * move an entry at any time.
 */
interface Block {
  readonly start: number;
  readonly positionCount: number;
  /**
   * One number per record, in ascending order. Each number packs the record's hash and its position in the block:
   * `unsalted hash * BLOCK_ENTRIES + (position - start)`.
   */
  readonly sorted: Float64Array;
}

interface BlockReader {
  readonly list: DirtyList;
  readonly block: Block;
  at: number;
}

/**
 * Caches the sorted blocks of each dirty list.
 * The order depends on the key space's salt, so scanning another key space sorts again.
 */
const sortedLists = new WeakMap<DirtyList, { readonly salt: number; readonly blocks: Block[] }>();

export class DirtyCursor {
  /** The unsalted hash of the current record, or HASHES at the end. */
  hash = HASHES;
  ref: Ref = 0;
  readonly #cache: RecordCache;
  readonly #space: SlotSpace;
  readonly #readers: BlockReader[] = [];
  readonly #key = new View();

  /** Positions the cursor at the first record whose hash is at least `fromHash`. The cursor is valid until the cache changes. */
  constructor(cache: RecordCache, { space, keyspace, fromHash }: ScanStart) {
    this.#cache = cache;
    this.#space = space;
    const { frozen, dirty } = space;
    for (const list of [frozen?.isAbandoned ? undefined : frozen?.list, dirty]) {
      if (list === undefined) continue;
      for (const block of sortBlocks(list, saltOf(keyspace))) {
        this.#readers.push({ list, block, at: firstFrom(block.sorted, fromHash * BLOCK_ENTRIES) });
      }
    }
    this.next();
  }

  /** Moves to the next dirty record. Records with the same hash are visited in the order in which they became dirty. */
  next(): void {
    do this.#step();
    while (this.hash !== HASHES && !this.#isRecordOfKeyspace());
  }

  #step(): void {
    this.hash = HASHES;
    let first: BlockReader | undefined;
    for (const reader of this.#readers) {
      const { sorted } = reader.block;
      if (reader.at === sorted.length) continue;
      const hash = Math.floor((sorted[reader.at] as number) / BLOCK_ENTRIES);
      if (hash >= this.hash) continue;
      this.hash = hash;
      first = reader;
    }
    if (first === undefined) return;
    const { start, sorted } = first.block;
    this.ref = first.list.refs[start + (sorted[first.at++] as number) - this.hash * BLOCK_ENTRIES] as Ref;
  }

  #isRecordOfKeyspace(): boolean {
    if (this.ref === 0 || this.#cache.flagsOf(this.ref) & FLAG_PAGE) return false;
    const { slab } = this.#cache;
    slab.pin(slab.chunkOf(this.ref));
    if (this.#space.databases === undefined) return true;
    // The dirty list mixes all key spaces. `this.hash` is the entry's salted hash xor the salt of the scanned key space.
    // So it equals the key's plain hash only if the record belongs to that key space.
    const key = this.#key;
    this.#cache.viewKey(this.ref, key);
    return hash32(this.#space.hashKey, key.buf, key.start, key.end) === this.hash;
  }
}

function sortBlocks(list: DirtyList, salt: number): readonly Block[] {
  let known = sortedLists.get(list);
  if (known?.salt !== salt) {
    known = { salt, blocks: [] };
    sortedLists.set(list, known);
  }
  const { blocks } = known;
  for (let start = 0, index = 0; start < list.count; start += BLOCK_ENTRIES, index++) {
    const positionCount = Math.min(BLOCK_ENTRIES, list.count - start);
    if (blocks[index]?.positionCount === positionCount) continue;
    const sorted = new Float64Array(positionCount);
    let count = 0;
    for (let i = 0; i < positionCount; i++) {
      const sortKey = list.sortKeys[start + i] as number;
      if (sortKey < PAGE_SORT_BASE) sorted[count++] = ((sortKey ^ salt) >>> 0) * BLOCK_ENTRIES + i;
    }
    blocks[index] = { start, positionCount, sorted: sorted.subarray(0, count).sort() };
  }
  return blocks;
}

function firstFrom(sorted: Float64Array, least: number): number {
  return findFirst(0, sorted.length, (at) => (sorted[at] as number) >= least);
}
