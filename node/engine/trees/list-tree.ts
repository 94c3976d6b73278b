/**
 * ListTree: a B+tree that stores a list of byte strings of any length (tree kind 2). Positions count from 0.
 * Access at any position is O(log n). page-tree.ts explains how to use a tree handle, and cursor.ts iterates over the list.
 *
 *   tree.insert(tree.count, bytes…)   // appends; insert(0, …) prepends
 *   tree.get(position, out), tree.set(position, bytes…), tree.remove(position), tree.removeRange(from, to)
 */

import { assert } from "../../base/assert.ts";
import { compareRanges } from "../../base/bytes/bytes.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import { type PageNumber, View } from "../transaction.ts";
import { TreeCursor } from "./cursor.ts";
import { ElementTree } from "./element-tree.ts";
import { childCount, childHolding, childPage, countBefore } from "./inner-page.ts";
import { elementAt, findValue, viewValue, type WantedValue } from "./leaf-page.ts";
import { LeafSweep } from "./leaf-sweep.ts";
import { LEAF_MAX_BYTES, LIST, slotCount } from "./page.ts";

export interface RemoveMatching extends WantedValue {
  /** The most elements to remove. */
  readonly limit: number;
}

export interface ListSearch extends WantedValue {
  /** The most elements to compare. */
  readonly maxCompared: number;
}

type ListChange = "insert" | "set" | "remove";

export class ListTree extends ElementTree {
  readonly #value = new View();
  // The change in progress, and its position relative to the current page.
  #change: ListChange = "set";
  #position = 0;
  #isAtEnd = false;

  constructor() {
    super(LIST);
  }

  /** Points `out` at the element at `position`. */
  get(position: number, out: View): void {
    assert(position >= 0 && position < this.count, "a position that is read lies within the list");
    const index = this.goToPosition(position);
    viewValue(this.leaf, elementAt(this.leaf, index), out);
  }

  /** Inserts `buf[start, end)` before the element at `position`. A position equal to `count` appends. */
  insert(position: number, buf: Buffer, start: number, end: number): void {
    assert(position >= 0 && position <= this.count, "a position to insert at lies within the list or at its end");
    this.element.setValue(buf, start, end);
    this.#changeAt(position, "insert");
    this.finish();
  }

  /** Replaces the element at `position` with `buf[start, end)`. */
  set(position: number, buf: Buffer, start: number, end: number): void {
    assert(position >= 0 && position < this.count, "a position that is set lies within the list");
    this.element.setValue(buf, start, end);
    this.#changeAt(position, "set");
    this.finish();
  }

  /** Removes the element at `position`. */
  remove(position: number): void {
    assert(position >= 0 && position < this.count, "a position that is removed lies within the list");
    this.#changeAt(position, "remove");
    this.finish();
  }

  /** Calls `visit` with the position of each matching element, until `visit` returns false. */
  *findMatching(search: ListSearch, visit: (position: number) => boolean): Steps {
    const step = search.isFromEnd ? -1 : 1;
    const first = search.isFromEnd ? this.count - 1 : 0;
    const length = Math.min(this.count, search.maxCompared);
    const leaves = this.#makeSweep(search.isFromEnd);
    for (let comparedCount = 0; comparedCount < length;) {
      const from = this.#searchAt(leaves, first + step * comparedCount);
      const { leaf } = this;
      let index = findValue(leaf, search, from);
      for (; index >= 0 && index < slotCount(leaf); index = findValue(leaf, search, index + step)) {
        const distance = comparedCount + step * (index - from);
        if (distance >= length || !visit(first + step * distance)) return;
      }
      comparedCount += step * (index - from);
      if (isPauseDue(leaf.end - leaf.start)) yield;
    }
  }

  /**
   * Removes the elements that equal the given bytes, and returns their number.
   * It takes O(n), plus O(log n) per group of adjacent matches.
   */
  *removeMatching(what: RemoveMatching): Steps<number> {
    let removed = 0;
    let position = what.isFromEnd ? this.count - 1 : 0;
    const leaves = this.#makeSweep(what.isFromEnd);
    while (removed < what.limit && position >= 0 && position < this.count) {
      const index = this.#searchAt(leaves, position);
      const run = what.isFromEnd
        ? this.#runBackward(what, index, what.limit - removed)
        : this.#runForward(what, index, what.limit - removed);
      const from = position - index + run.from;
      this.removeRange(from, from + run.count);
      removed += run.count;
      position = what.isFromEnd ? from - 1 : from;
      // Yield if enough work was done. A search without a match has read to the end of a leaf,
      // so it counts as a full leaf of work.
      if (isPauseDue(run.count === 0 ? LEAF_MAX_BYTES : 0)) yield;
    }
    return removed;
  }

  #makeSweep(isFromEnd: boolean): LeafSweep<number> {
    const step = isFromEnd ? -1 : 1;
    return new LeafSweep(this, (position, pageCount) =>
      new TreeCursor().missFromRank(this, position, { step, pageCount }),
    );
  }

  /** Like `goToPosition`, and reads ahead. */
  #searchAt(leaves: LeafSweep<number>, position: number): number {
    try {
      const index = this.goToPosition(position);
      leaves.enter(this.numberOf(0), position);
      return index;
    } catch (thrown) {
      throw leaves.missAhead(thrown, position);
    }
  }

  /**
   * Returns the first group of adjacent matches at or after `index` in the leaf.
   * Without a match, returns an empty range at the leaf's end.
   */
  #runForward(what: RemoveMatching, index: number, limit: number): { from: number; count: number } {
    const elements = slotCount(this.leaf);
    const from = findValue(this.leaf, what, index);
    let count = 0;
    while (count < limit && from + count < elements && this.#isMatch(what, from + count)) count++;
    return { from, count };
  }

  /**
   * Returns the last group of adjacent matches at or before `index` in the leaf.
   * Without a match, returns an empty range at the leaf's start.
   */
  #runBackward(what: RemoveMatching, index: number, limit: number): { from: number; count: number } {
    const last = findValue(this.leaf, what, index);
    let count = 0;
    while (count < limit && last - count >= 0 && this.#isMatch(what, last - count)) count++;
    return { from: last - count + 1, count };
  }

  #isMatch(what: RemoveMatching, index: number): boolean {
    const value = this.#value;
    viewValue(this.leaf, elementAt(this.leaf, index), value);
    return (
      value.end - value.start === what.end - what.start &&
      compareRanges(value.buf, value.start, value.end, what.buf, what.start, what.end) === 0
    );
  }

  #changeAt(position: number, change: ListChange): void {
    this.#position = position;
    this.#isAtEnd = position === this.count;
    this.#change = change;
    this.#changeIn(this.root, this.height, ListTree.allEdges);
  }

  /** Applies `#change` at `#position` within a page's subtree. An insert between two children goes to the end of the left child. */
  #changeIn(number: PageNumber, level: number, edges: number): void {
    const page = this.read(number, level);
    this.noteEdges(level, edges);
    const position = this.#position;
    const change = this.#change;
    if (level === 0) {
      if (change === "insert") this.insertIntoLeaf(page, position);
      else if (change === "set") this.replaceInLeaf(page, position);
      else this.removeFromLeaf(number, page, position, position + 1);
      return;
    }
    const isBehind = change === "insert" && position > 0 ? 1 : 0;
    // The end of the list is found without adding up the counts of all children.
    const index = this.#isAtEnd ? slotCount(page) - 1 : childHolding(page, position - isBehind);
    this.#position = this.#isAtEnd ? childCount(page, index) : position - countBefore(page, index);
    this.#changeIn(childPage(page, index), level - 1, this.edgesOf(page, index, edges));
    this.absorb(level, index);
  }
}
