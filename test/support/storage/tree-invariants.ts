/**
 * Checks the invariants of a B+tree (node/engine/trees/page-tree.ts) whose pages are in a MapTransaction: key order, counts,
 * sizes and page fill. The transaction must also hold exactly those pages of the tree that are reachable from its root.
 */

import assert from "node:assert/strict";
import { present } from "../../../node/base/assert.ts";
import { compareRanges } from "../../../node/base/bytes/bytes.ts";
import { View } from "../../../node/engine/transaction.ts";
import {
  filterPageOf,
  hashAt,
  innerPageOf,
  isAddedAt,
  isBuffer,
  limitBytes,
  mayBeInFilter,
  offsetAt,
  pagesOfBuffer,
  spillAt,
  spillPageOf,
  writtenBytes,
} from "../../../node/engine/trees/buffer-page.ts";
import { childCount, childPage, childSize, viewSeparator } from "../../../node/engine/trees/inner-page.ts";
import { KeySearch } from "../../../node/engine/trees/key-search.ts";
import { elementAt, elementsContentBytes, findElement, viewKey } from "../../../node/engine/trees/leaf-page.ts";
import {
  BYTES,
  contentBytes,
  freeBytes,
  HEADER_BYTES,
  HOLE,
  heapEnd,
  INNER_MAX_BYTES,
  isInner,
  KEYED,
  kindOf,
  LEAF_MAX_BYTES,
  slotCount,
} from "../../../node/engine/trees/page.ts";
import type { TreePages } from "../../../node/engine/trees/tree-pages.ts";
import type { MapTransaction } from "./map-transaction.ts";

interface Totals {
  count: number;
  sizeBytes: number;
}

/** Checks a tree in the committed state of `tx`. `tree` is an open handle, or one that was just used. */
export function checkTree(tx: MapTransaction, tree: TreePages): void {
  new TreeCheck(tx, tree).run();
}

class TreeCheck {
  readonly #tx: MapTransaction;
  readonly #tree: TreePages;
  readonly #seen = new Set<string>();
  readonly #search = new KeySearch();
  #lastKey: Buffer | undefined;
  #leafKeys: Buffer[] = [];
  #hasChunk = false;

  constructor(tx: MapTransaction, tree: TreePages) {
    this.#tx = tx;
    this.#tree = tree;
  }

  run(): void {
    const tree = this.#tree;
    const totals = this.#check(tree.root, tree.height, undefined);
    assert.deepEqual({ count: tree.count, sizeBytes: tree.sizeBytes }, totals);
    const stored = [...this.#tx.pages.keys()].filter((name) => name.startsWith(`${tree.id}:`));
    assert.deepEqual(stored.toSorted(), [...this.#seen].toSorted());
    if (tree.height > 0 && !isBuffer(this.#page(tree.root))) assert.ok(slotCount(this.#page(tree.root)) > 1);
  }

  /** Checks the subtree of page `number`, in which no key may be less than `low`. Returns its element count and size. */
  #check(number: number, level: number, low: Buffer | undefined): Totals {
    const page = this.#page(number);
    this.#seen.add(`${this.#tree.id}:${number}`);
    if (isBuffer(page)) return this.#checkBuffer(page, level, low);
    assert.equal(kindOf(page), this.#tree.kind);
    assert.equal(isInner(page), level > 0);
    assert.ok(freeBytes(page) >= 0);
    return level > 0 ? this.#checkInner(page, level, low) : this.#checkLeaf(page, number, low);
  }

  #checkBuffer(buffer: View, level: number, low: Buffer | undefined): Totals {
    assert.ok(level === 1 && this.#tree.mayHaveBuffers && writtenBytes(buffer) <= limitBytes(buffer));
    for (const number of pagesOfBuffer(buffer)) this.#seen.add(`${this.#tree.id}:${number}`);
    this.#leafKeys = [];
    const totals = this.#check(innerPageOf(buffer), 1, low);
    const byHash = Map.groupBy(this.#leafKeys, (key) => key.readUInt32BE());
    if (filterPageOf(buffer) !== 0) {
      const filter = this.#page(filterPageOf(buffer));
      assert.ok(byHash.keys().every((hash) => mayBeInFilter(filter, hash)));
    }
    const view = new View();
    for (let i = 0; i < slotCount(buffer); i++) {
      const spill = spillAt(buffer, i);
      viewKey(spill === 0 ? buffer : this.#page(spillPageOf(buffer, spill)), offsetAt(buffer, i), view);
      const key = view.buf.subarray(view.start, view.end);
      assert.equal(key.readUInt32BE(), hashAt(buffer, i));
      assert.ok(i === 0 ? low === undefined || low.compare(key) <= 0 : hashAt(buffer, i - 1) < hashAt(buffer, i));
      assert.deepEqual(byHash.get(hashAt(buffer, i)), isAddedAt(buffer, i) ? undefined : [key]);
      totals.count += Number(isAddedAt(buffer, i));
      if (this.#lastKey && key.compare(this.#lastKey) > 0) this.#lastKey = key;
    }
    return { count: totals.count, sizeBytes: totals.sizeBytes + writtenBytes(buffer) };
  }

  #checkInner(page: View, level: number, low: Buffer | undefined): Totals {
    const totals = { count: 0, sizeBytes: 0 };
    for (let i = 0; i < slotCount(page); i++) {
      const separator = this.#separator(page, i);
      if (i === 0) assert.equal(separator?.length ?? 0, 0);
      const below = this.#checkChild(page, i, { level: level - 1, low: i === 0 ? low : separator });
      assert.deepEqual({ count: childCount(page, i), sizeBytes: childSize(page, i) }, below);
      assert.ok(below.count > 0);
      totals.count += below.count;
      totals.sizeBytes += below.sizeBytes;
      const next = this.#separator(page, i + 1);
      if (next && this.#lastKey) assert.ok(Buffer.compare(this.#lastKey, next) < 0);
      if (i > 0) this.#checkFill(page, i, level);
    }
    return totals;
  }

  #checkChild(page: View, index: number, below: { level: number; low: Buffer | undefined }): Totals {
    const number = childPage(page, index);
    if (number !== HOLE) return this.#check(number, below.level, below.low);
    // A hole may only replace a chunk of a string's tree, and must not come before the first real chunk.
    assert.deepEqual([kindOf(page), below.level, this.#hasChunk], [BYTES, 0, true]);
    return { count: childCount(page, index), sizeBytes: childCount(page, index) };
  }

  /**
   * Checks that a child and its left neighbour are too large to be merged: together they must exceed three quarters of a page.
   */
  #checkFill(page: View, index: number, level: number): void {
    if (level === 1) {
      const both = childSize(page, index - 1) + childSize(page, index);
      if (this.#tree.kind !== BYTES) assert.ok(HEADER_BYTES + both > (3 * LEAF_MAX_BYTES) / 4);
      return;
    }
    // Skip inner pages that may have a write buffer, because the buffer keeps such a page from being merged.
    if (level === 2 && this.#tree.mayHaveBuffers) return;
    const both =
      contentBytes(this.#page(childPage(page, index - 1))) + contentBytes(this.#page(childPage(page, index)));
    const joint = this.#separator(page, index)?.length ?? 0;
    assert.ok(HEADER_BYTES + both + joint + 8 > (3 * INNER_MAX_BYTES) / 4);
  }

  #checkLeaf(page: View, number: number, low: Buffer | undefined): Totals {
    const count = slotCount(page);
    if (kindOf(page) === BYTES) {
      this.#hasChunk = true;
      assert.ok(page.end - page.start <= LEAF_MAX_BYTES);
      return { count: heapEnd(page) - HEADER_BYTES, sizeBytes: heapEnd(page) - HEADER_BYTES };
    }
    if (number !== this.#tree.root) assert.ok(count > 0);
    if (count > 1) assert.ok(page.end - page.start <= LEAF_MAX_BYTES);
    assert.equal(elementsContentBytes(page, 0, count), contentBytes(page));
    if (kindOf(page) === KEYED) this.#checkKeys(page, low);
    return { count, sizeBytes: contentBytes(page) };
  }

  #checkKeys(page: View, low: Buffer | undefined): void {
    const key = new View();
    for (let i = 0; i < slotCount(page); i++) {
      viewKey(page, elementAt(page, i), key);
      const bytes = Buffer.from(key.buf.subarray(key.start, key.end));
      const last = this.#lastKey;
      if (last) assert.ok(compareRanges(last, 0, last.length, bytes, 0, bytes.length) < 0);
      if (low && i === 0) assert.ok(Buffer.compare(low, bytes) <= 0);
      this.#search.begin(bytes, 0, bytes.length);
      assert.equal(findElement(page, this.#search), i);
      this.#lastKey = bytes;
      this.#leafKeys.push(bytes);
    }
  }

  #separator(page: View, index: number): Buffer | undefined {
    if (kindOf(page) !== KEYED || index >= slotCount(page)) return undefined;
    const out = new View();
    viewSeparator(page, index, out);
    return out.buf.subarray(out.start, out.end);
  }

  #page(number: number): View {
    const bytes = present(this.#tx.pages.get(`${this.#tree.id}:${number}`), `page ${number} in the store`);
    return Object.assign(new View(), { buf: bytes, start: 0, end: bytes.length });
  }
}
