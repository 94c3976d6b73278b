/**
 * TreeAppender: bulk-loads an empty keyed tree or list in order. It collects elements in a private leaf and appends whole leaves,
 * so an element costs one copy and no descent.
 *
 * Invariants
 * 1. The tree gets the same pages and page numbers as if the elements were appended one by one.
 *    So replicas are equal with either method.
 * 2. Keys must ascend. The tree lacks the last elements until `finish`, and must not be changed in any other way before then.
 */

import { assert } from "../../base/assert.ts";
import { compareRanges, copyRange, readU32, writeU16, writeU32 } from "../../base/bytes/bytes.ts";
import { varintSize, writeVarint } from "../../base/bytes/varint.ts";
import { View } from "../transaction.ts";
import type { ElementTree } from "./element-tree.ts";
import { prefixOf } from "./key-search.ts";
import { NewElement } from "./leaf-page.ts";
import {
  capacityFor,
  HEADER_BYTES,
  KEYED,
  LEAF_MAX_BYTES,
  leafSlotBytes,
  makeLeafPage,
  setHeapEnd,
  setSlotCount,
} from "./page.ts";

export class TreeAppender {
  /** The element that the next `add` appends. `add` copies its bytes. */
  readonly element: NewElement = new NewElement();
  /** Collects the heap and the slots of the next leaf. `finish` copies them into a new page, and writes that page's header. */
  readonly #buf = Buffer.allocUnsafe(LEAF_MAX_BYTES);
  /** The buffer into which the caller writes an element after `begin`. */
  target: Buffer = this.#buf;
  readonly #tree: ElementTree;
  readonly #slotBytes: number;
  #heapEnd = HEADER_BYTES;
  #slotsStart = LEAF_MAX_BYTES;
  /** The offsets of the current element's key, and of the previous key in the leaf. */
  #keyStart = 0;
  #keyEnd = 0;
  #lastKeyStart = 0;
  #lastKeyEnd = 0;
  readonly #leaf = new View();

  constructor(tree: ElementTree) {
    assert(tree.count === 0, "a tree that is filled from the left is empty");
    this.#tree = tree;
    this.#slotBytes = leafSlotBytes(tree.kind);
  }

  /** Appends `element`. */
  add(): void {
    const { keyBuf, keyStart, keyEnd, valueBuf, valueStart, valueEnd } = this.element;
    const at = this.begin(keyEnd - keyStart, valueEnd - valueStart);
    copyRange(valueBuf, valueStart, valueEnd, this.target, copyRange(keyBuf, keyStart, keyEnd, this.target, at));
    this.end();
  }

  /**
   * Reserves room for an element, and returns an offset in `target`.
   * The caller writes the key and the value there, and then calls `end`.
   */
  begin(keyBytes: number, valueBytes: number): number {
    const { kind } = this.#tree;
    const heapBytes = (kind === KEYED ? varintSize(keyBytes) : 0) + varintSize(valueBytes) + keyBytes + valueBytes;
    const addedBytes = heapBytes + this.#slotBytes;
    if (addedBytes > this.#slotsStart - this.#heapEnd) this.finish();
    if (HEADER_BYTES + addedBytes > LEAF_MAX_BYTES) {
      makeLeafPage(this.#leaf, kind, HEADER_BYTES + addedBytes);
      this.target = this.#leaf.buf;
      this.#slotsStart = this.#leaf.end;
    }
    const { target } = this;
    let at = this.#heapEnd;
    this.#slotsStart -= this.#slotBytes;
    this.#heapEnd += heapBytes;
    writeU16(target, this.#slotsStart, at);
    if (kind === KEYED) at = writeVarint(target, at, keyBytes);
    at = writeVarint(target, at, valueBytes);
    this.#keyStart = at;
    this.#keyEnd = at + keyBytes;
    return at;
  }

  end(): void {
    if (this.#tree.kind === KEYED) this.#writePrefix();
    if (this.target === this.#buf) return;
    this.target = this.#buf;
    this.#giveLeaf(1);
  }

  /** Appends the pending elements to the tree as one leaf. */
  finish(): void {
    const slotsBytes = LEAF_MAX_BYTES - this.#slotsStart;
    if (slotsBytes === 0) return;
    const leaf = this.#leaf;
    makeLeafPage(leaf, this.#tree.kind, capacityFor(this.#heapEnd + slotsBytes, LEAF_MAX_BYTES));
    this.#buf.copy(leaf.buf, HEADER_BYTES, HEADER_BYTES, this.#heapEnd);
    this.#buf.copy(leaf.buf, leaf.end - slotsBytes, this.#slotsStart);
    this.#giveLeaf(slotsBytes / this.#slotBytes);
  }

  #writePrefix(): void {
    const { target } = this;
    const slot = this.#slotsStart;
    const prefix = prefixOf(target, this.#keyStart, this.#keyEnd);
    writeU32(target, slot + 2, prefix);
    const isAscending =
      slot + this.#slotBytes === target.length ||
      readU32(target, slot + this.#slotBytes + 2) < prefix ||
      compareRanges(target, this.#lastKeyStart, this.#lastKeyEnd, target, this.#keyStart, this.#keyEnd) < 0;
    assert(isAscending, "keys that are appended ascend");
    this.#lastKeyStart = this.#keyStart;
    this.#lastKeyEnd = this.#keyEnd;
  }

  #giveLeaf(count: number): void {
    const leaf = this.#leaf;
    setHeapEnd(leaf, this.#heapEnd);
    setSlotCount(leaf, count);
    this.#heapEnd = HEADER_BYTES;
    this.#slotsStart = LEAF_MAX_BYTES;
    this.#tree.appendLeaf(leaf);
  }
}
