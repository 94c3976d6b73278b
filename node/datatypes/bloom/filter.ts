/**
 * BloomFilter: a handle on one scalable Bloom filter during a command (docs/formats/bloom.md).
 * An item is looked up in every sub-filter, and added to the last one. `store` must follow any change.
 */

import { assert, present } from "../../base/assert.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { LiveRecord } from "../record.ts";
import { FILTER_HEADER_BYTES, PAGE_BYTES, type SubFilter } from "./chain.ts";
import { FilterBytes } from "./filter-bytes.ts";
import { COUNTS_OFFSET, DEFAULT_PARAMETERS, FilterHeader, LAYOUT_OFFSET, PAGED_LAYOUT } from "./header.ts";
import { ItemHash } from "./item-hash.ts";

/**
 * Each sub-filter has its own range of this many indexes for `ItemHash.pick`.
 * The first index chooses the item's block, and up to 80 more choose its bits in that block.
 */
const WORDS_PER_SUB_FILTER = 128;

export type AddOutcome = "added" | "present" | "full";

export class BloomFilter {
  readonly record: LiveRecord;
  header = new FilterHeader(DEFAULT_PARAMETERS);
  readonly #bytes = new FilterBytes();
  readonly #hash = new ItemHash();
  #tx: Transaction | undefined;
  #isChanged = false;

  constructor(record = new LiveRecord()) {
    this.record = record;
  }

  /** Opens the filter stored in `record`. */
  open(tx: Transaction): this {
    const bytes = this.#bytes;
    this.#tx = tx;
    this.#isChanged = false;
    bytes.open(tx, this.record);
    const isKnown = bytes.read(0) && bytes.found.buf[bytes.found.start + LAYOUT_OFFSET] === PAGED_LAYOUT;
    assert(isKnown, "a stored Bloom filter has a known layout");
    this.header.read(bytes.found.buf, bytes.found.start);
    return this;
  }

  /** Starts an empty filter that replaces the value of `record`. The header must be valid. */
  create(tx: Transaction, header: FilterHeader): void {
    this.#tx = tx;
    this.#isChanged = true;
    this.header = header;
    this.record.discardTrees(tx);
    this.#bytes.create(header.encode());
    this.#bytes.grow(tx, header.sizeBytes);
  }

  /** Whether the item `buf[start, end)` was probably added. */
  has(buf: Buffer, start: number, end: number): boolean {
    this.#hash.take(buf, start, end);
    for (let index = this.header.subFilterCount - 1; index >= 0; index--) if (this.#isIn(index)) return true;
    return false;
  }

  /** Adds the item `buf[start, end)`. The filter changes only if the result is "added". */
  add(buf: Buffer, start: number, end: number): AddOutcome {
    if (this.has(buf, start, end)) return "present";
    const { header } = this;
    if (header.itemCount >= header.totalCapacity) {
      const next = header.chain.at(header.subFilterCount);
      if (next === undefined) return "full";
      this.#bytes.grow(this.#transaction(), next.end);
      header.subFilterCount++;
    }
    this.#setBits(header.subFilterCount - 1);
    header.itemCount++;
    this.#isChanged = true;
    return "added";
  }

  /** After a MISS, prefetches the pages that this item maps to. */
  missAlso(buf: Buffer, start: number, end: number): void {
    this.#hash.take(buf, start, end);
    for (let index = 0; index < this.header.subFilterCount; index++) {
      this.#bytes.missAlso(this.#blockOffset(index, this.#subFilter(index)));
    }
  }

  /** Overwrites bits within one page. */
  overwrite(offset: number, bits: Buffer): void {
    const bytes = this.#bytes;
    assert(offset >= FILTER_HEADER_BYTES, "loaded bits lie behind the header");
    bytes.edit(offset, bits.length);
    bits.copy(bytes.found.buf, bytes.found.start);
    this.#isChanged = true;
  }

  /** Saves the filter if it has changed: updates the counts in its header, and writes its record. */
  store(): void {
    if (!this.#isChanged) return;
    const bytes = this.#bytes;
    bytes.edit(COUNTS_OFFSET, FILTER_HEADER_BYTES - COUNTS_OFFSET);
    this.header.writeCounts(bytes.found.buf, bytes.found.start);
    bytes.store(this.#transaction(), this.record);
    this.#isChanged = false;
  }

  #isIn(index: number): boolean {
    const subFilter = this.#subFilter(index);
    const isNext = index < this.header.subFilterCount - 1;
    if (!this.#bytes.read(this.#blockOffset(index, subFilter), isNext)) return false;
    const { buf, start } = this.#bytes.found;
    for (let i = 1; i <= subFilter.hashCount; i++) {
      const bit = this.#hash.pick(index * WORDS_PER_SUB_FILTER + i, 8 * subFilter.blockBytes);
      if (((buf[start + (bit >>> 3)] as number) & (1 << (bit & 7))) === 0) return false;
    }
    return true;
  }

  #setBits(index: number): void {
    const subFilter = this.#subFilter(index);
    this.#bytes.edit(this.#blockOffset(index, subFilter), subFilter.blockBytes);
    const { buf, start } = this.#bytes.found;
    for (let i = 1; i <= subFilter.hashCount; i++) {
      const bit = this.#hash.pick(index * WORDS_PER_SUB_FILTER + i, 8 * subFilter.blockBytes);
      const at = start + (bit >>> 3);
      buf[at] = (buf[at] as number) | (1 << (bit & 7));
    }
  }

  /** Returns the byte offset of the current item's block in a sub-filter. */
  #blockOffset(index: number, { start, blockCount, blocksPerPage, blockBytes }: SubFilter): number {
    const block = this.#hash.pick(index * WORDS_PER_SUB_FILTER, blockCount);
    return start + Math.floor(block / blocksPerPage) * PAGE_BYTES + (block % blocksPerPage) * blockBytes;
  }

  #subFilter(index: number): SubFilter {
    return present(this.header.chain.at(index), "a sub-filter that the header counts");
  }

  #transaction(): Transaction {
    return present(this.#tx, "an open filter's transaction");
  }
}
