/**
 * WriteBuffer: reads and changes one write buffer of a tree, through the tree's transaction. buffer-page.ts has the layout.
 *
 * Invariants
 * 1. In the buffer's page, the heap of elements never overlaps the array of slots.
 * 2. `writtenBytes` never exceeds `limitBytes`. Callers must check `hasRoom` before `append`.
 * 3. `overwrite` and `remove` apply only to an element that `find` has found. An overwrite must keep the value's length.
 */

import { assert } from "../../base/assert.ts";
import { compareRanges, copyRange } from "../../base/bytes/bytes.ts";
import { PageChange, type PageNumber, View } from "../transaction.ts";
import {
  addWrittenBytes,
  BUFFER_SLOT_BYTES,
  filterPageOf,
  findSlot,
  hashAt,
  insertSlot,
  limitBytes,
  MAX_SPILLS,
  mayBeInFilter,
  offsetAt,
  pointAtHeapEnd,
  removeSlot,
  spillAt,
  spillCount,
  spillPageOf,
  splitOffHeap,
  writtenBytes,
} from "./buffer-page.ts";
import type { KeySearch } from "./key-search.ts";
import { elementContentBytes, type NewElement, viewKey, viewValue } from "./leaf-page.ts";
import { capacityFor, heapEnd, KEYED, setHeapEnd, slotCount } from "./page.ts";
import type { TreePages } from "./tree-pages.ts";

/**
 * When the buffer's heap reaches this size, it moves to a spill page.
 * RocksDB keeps values of this size in blob files, which most compactions do not rewrite.
 */
const SPILL_BYTES = 2048;
const MAX_SLOTS = 1024;

export class WriteBuffer {
  readonly page = new View();
  number: PageNumber = 0;
  /** The slot at which `find` has found the hash, or at which the hash would be inserted. */
  index = 0;
  /** Whether the last `find` has found its hash. */
  hasHash = false;
  /** The value of the element that `readsKey` has read. */
  readonly value = new View();
  readonly #tree: TreePages;
  readonly #key = new View();
  readonly #other = new View();
  readonly #change = new PageChange();

  constructor(tree: TreePages) {
    this.#tree = tree;
  }

  open(number: PageNumber, page: View): void {
    this.number = number;
    this.#show(page);
  }

  find(search: KeySearch): void {
    const { page } = this;
    const count = slotCount(page);
    this.index = findSlot(page, search.prefix, search.guessAmong(count));
    this.hasHash = this.index < count && hashAt(page, this.index) === search.prefix;
  }

  /** The page that holds the element which `find` has found. */
  get foundPage(): PageNumber {
    const spill = spillAt(this.page, this.index);
    return spill === 0 ? this.number : spillPageOf(this.page, spill);
  }

  /** Reads the element that `find` has found into `value`. Returns false if it has a different key with the same hash. */
  readsKey({ buf, start, end }: KeySearch): boolean {
    const { tx, id } = this.#tree;
    const page = this.#other;
    const key = this.#key;
    tx.readPage(id, this.foundPage, page);
    const at = page.start + offsetAt(this.page, this.index);
    viewKey(page, at, key);
    viewValue(page, at, this.value);
    return compareRanges(key.buf, key.start, key.end, buf, start, end) === 0;
  }

  /** Checks the Bloom filter for whether a leaf below this buffer may have a key with this hash. Without a filter, returns true. */
  mayLeavesHave(hash: number): boolean {
    const number = filterPageOf(this.page);
    if (number === 0) return true;
    this.#tree.tx.readPage(this.#tree.id, number, this.#other);
    return mayBeInFilter(this.#other, hash);
  }

  /** Overwrites the value that `readsKey` has just read, in place. The new value must have the same length. */
  overwrite({ valueBuf, valueStart, valueEnd }: NewElement): void {
    const change = this.#change;
    change.capacity = 0;
    change.from = this.value.start - this.#other.start;
    change.to = this.value.end - this.#other.start;
    assert(this.hasHash && change.to - change.from === valueEnd - valueStart, "an overwrite fits the found value");
    const page = this.#tree.tx.editPage(this.#tree.id, this.foundPage, change);
    copyRange(valueBuf, valueStart, valueEnd, page.buf, page.start + change.from);
  }

  /** Whether the buffer can take another element. `contentBytes` is the size that the element would have in a leaf. */
  hasRoom(contentBytes: number): boolean {
    const { page } = this;
    if (writtenBytes(page) + contentBytes > limitBytes(page)) return false;
    return slotCount(page) < MAX_SLOTS && spillCount(page) < MAX_SPILLS;
  }

  /** Stores `element` in the slot that `find` has chosen for its hash. The buffer must be opened again afterwards. */
  append(element: NewElement, hash: number, isAdded: boolean): void {
    const { page, index } = this;
    const heapBytes = element.heapBytes(KEYED);
    this.#edit(heapBytes + BUFFER_SLOT_BYTES);
    if (!this.hasHash) insertSlot(page, index, hash);
    pointAtHeapEnd(page, index, isAdded);
    setHeapEnd(page, element.write(KEYED, page.buf, page.start + heapEnd(page)) - page.start);
    addWrittenBytes(page, elementContentBytes(KEYED, heapBytes));
    const slotsStart = page.end - BUFFER_SLOT_BYTES * slotCount(page);
    assert(page.start + heapEnd(page) <= slotsStart, "a write buffer's heap ends before its slots");
    assert(writtenBytes(page) <= limitBytes(page), "a write buffer stays within its limit");
    if (heapEnd(page) < SPILL_BYTES) return;
    const { tx, id } = this.#tree;
    const { spill, rest } = splitOffHeap(page);
    tx.writePage(id, spillPageOf(page, spillCount(page) + 1), spill);
    tx.writePage(id, this.number, rest);
  }

  /** Removes the slot of the element that `find` has found. The element's bytes stay until the next merge. */
  remove(): void {
    assert(this.hasHash, "only a found element is removed from a write buffer");
    this.#edit(0);
    removeSlot(this.page, this.index);
  }

  /** Prepares the buffer's page for a change at slot `this.index`. Grows the page if it has less than `needBytes` of free space. */
  #edit(needBytes: number): void {
    const { page } = this;
    const change = this.#change;
    const length = page.end - page.start;
    const slotsBytes = BUFFER_SLOT_BYTES * slotCount(page);
    const wanted = heapEnd(page) + needBytes + slotsBytes;
    const isGrowing = wanted > length;
    change.capacity = isGrowing ? capacityFor(wanted, Number.POSITIVE_INFINITY) : 0;
    change.from = length - slotsBytes;
    change.to = isGrowing ? length : length - BUFFER_SLOT_BYTES * this.index;
    this.#show(this.#tree.tx.editPage(this.#tree.id, this.number, change));
    if (!isGrowing) return;
    page.buf.copyWithin(page.end - slotsBytes, page.start + change.from, page.start + length);
    page.buf.fill(0, page.start + heapEnd(page), page.end - slotsBytes);
  }

  #show({ buf, start, end }: View): void {
    this.page.buf = buf;
    this.page.start = start;
    this.page.end = end;
  }
}
