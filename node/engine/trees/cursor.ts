/**
 * TreeCursor: iterates forwards or backwards over the elements of a keyed tree or a list, in O(1) per step.
 * It becomes invalid when the tree changes or the transaction ends. The object can be reused for other trees.
 */

import { present } from "../../base/assert.ts";
import { MISS, type PageNumber, View } from "../transaction.ts";
import { innerPageOf, isBuffer, spillPagesOf } from "./buffer-page.ts";
import type { ElementTree } from "./element-tree.ts";
import { childAtPosition, childCount, childHolding, childPage, countBefore, findChild } from "./inner-page.ts";
import { KeySearch } from "./key-search.ts";
import { elementAt, findElement, viewKey, viewValue } from "./leaf-page.ts";
import { KEYED, leafSlotBytes, slotCount } from "./page.ts";

/**
 * After a miss, the cursor also loads the following pages: this many times as many as the leaves that it has already passed.
 * So the read-ahead grows with the length of the walk.
 */
const READ_AHEAD = 4;

/** A read-ahead over the children of a page at `level`. It starts at child `from`, and covers at most `left` pages. */
interface Ahead {
  readonly level: number;
  readonly from: number;
  readonly step: 1 | -1;
  readonly left: number;
}

export class TreeCursor {
  /** The key of the element (keyed trees). */
  readonly key = new View();
  /** The current element's value. In a list, that is the whole element. */
  readonly value = new View();
  #tree: ElementTree | undefined;
  readonly #search = new KeySearch();
  readonly #pages: View[] = [];
  protected readonly indexes: number[] = [];
  /** How many leaves the cursor has passed since its last seek. */
  #turnCount = 0;
  /** In a command that runs in steps: the `#turnCount` at which the cursor prefetches again. */
  #prefetchTurn = 0;

  /** Moves to the first element whose key is at least `buf[start, end)`. Returns false if there is none. */
  seekKey(tree: ElementTree, buf: Buffer, start: number, end: number): boolean {
    this.descendToKey(tree, buf, start, end);
    return this.index(0) < slotCount(this.leaf) ? this.show(this.index(0)) : this.#turn(1);
  }

  /** Moves to the element at the zero-based position `rank`. Returns false if that is out of range. */
  seekRank(tree: ElementTree, rank: number): boolean {
    return rank >= 0 && rank < tree.count && this.show(this.descendToRank(tree, rank, 0));
  }

  /** Moves to the next element. At the end, returns false and leaves the cursor invalid. */
  next(): boolean {
    const index = this.index(0) + 1;
    return index < slotCount(this.page(0)) ? this.show(index) : this.#turn(1);
  }

  /** The leaf of the current element. */
  get leaf(): View {
    return this.page(0);
  }

  /** Moves to the first element of the next leaf. At the end, returns false and leaves the cursor invalid. */
  nextLeaf(): boolean {
    return this.#turn(1);
  }

  /** Moves to the previous element. At the start, returns false and leaves the cursor invalid. */
  previous(): boolean {
    const index = this.index(0) - 1;
    return index >= 0 ? this.show(index) : this.#turn(-1);
  }

  /** Adds the leaf of `rank` and up to `pageCount` pages beyond it to the pending load. Call it in a probe. */
  missFromRank(tree: ElementTree, rank: number, { step, pageCount }: { step: 1 | -1; pageCount: number }): void {
    if (tree.height === 0) return;
    const rest = this.descendToRank(tree, rank, 1);
    this.indexes[1] = childHolding(this.page(1), rest) - step;
    this.missAhead(1, step, 1 + pageCount);
  }

  /** Like `missFromRank`, but forwards from the leaf of a key. */
  missFromKey(tree: ElementTree, key: Buffer, pageCount: number): void {
    if (tree.height === 0) return;
    this.#findLeaf(tree, key, 0, key.length);
    this.indexes[1] = this.index(1) - 1;
    this.missAhead(1, 1, 1 + pageCount);
  }

  protected get tree(): ElementTree {
    return present(this.#tree, "a cursor's tree");
  }

  /** Descends to the key's leaf. The resulting index may be one past the leaf's last element. */
  protected descendToKey(tree: ElementTree, buf: Buffer, start: number, end: number): void {
    this.indexes[0] = findElement(this.read(this.#findLeaf(tree, buf, start, end), 0), this.#search);
  }

  /** Descends through the inner pages, and returns the number of the key's leaf. */
  #findLeaf(tree: ElementTree, buf: Buffer, start: number, end: number): PageNumber {
    this.#tree = tree;
    this.#turnCount = 0;
    const search = this.#search;
    search.begin(buf, start, end);
    let number = tree.root;
    for (let level = tree.height; level > 0; level--) {
      const page = this.read(number, level);
      const index = findChild(page, search);
      this.indexes[level] = index;
      number = childPage(page, index);
    }
    return number;
  }

  /** Descends to the page at `lastLevel` that contains `rank`. Returns the rank relative to that page. */
  protected descendToRank(tree: ElementTree, rank: number, lastLevel: number): number {
    this.#tree = tree;
    this.#turnCount = 0;
    let number = tree.root;
    let rest = rank;
    let total = tree.count;
    for (let level = tree.height; level > lastLevel; level--) {
      const page = this.read(number, level);
      const index = childAtPosition(page, rest, total);
      rest -= countBefore(page, index);
      total = childCount(page, index);
      this.indexes[level] = index;
      number = childPage(page, index);
    }
    const leaf = this.#pages[0];
    if (leaf !== undefined && lastLevel === 0) leaf.accessBeforeEnd = leafSlotBytes(tree.kind) * (rest + 1);
    this.read(number, lastLevel);
    return rest;
  }

  /** Moves to the first element of the next leaf (1), or to the last element of the previous leaf (-1). */
  #turn(step: 1 | -1): boolean {
    const { height } = this.tree;
    let level = 1;
    while (level <= height) {
      const index = this.index(level) + step;
      if (index >= 0 && index < slotCount(this.page(level))) {
        this.indexes[level] = index;
        break;
      }
      level++;
    }
    if (level > height) return false;
    if (this.#turnCount++ === 0 || level > 1) this.#prefetchTurn = 0;
    for (; level > 0; level--) {
      const page = this.#readNext(level, step);
      this.indexes[level - 1] = step === 1 ? 0 : slotCount(page) - 1;
    }
    if (this.tree.tx.loads.isPrefetching) this.#prefetch(step);
    return this.show(this.index(0));
  }

  /** Requests the next pages when half of the last request is used up, or the cursor has reached another inner page. */
  #prefetch(step: 1 | -1): void {
    // A short range may cross into a second leaf by chance.
    if (this.#turnCount < Math.max(2, this.#prefetchTurn)) return;
    const { loads } = this.tree.tx;
    const pageCount = Math.min(READ_AHEAD * this.#turnCount, loads.walkPageLimit);
    this.#prefetchTurn = this.#turnCount + pageCount / 2;
    loads.prefetchWalk(pageCount, (count) => this.missAhead(1, step, count));
  }

  /** Reads the child page that the cursor moves to. On a miss it also reads ahead, because a long walk is likely to continue. */
  #readNext(level: number, step: 1 | -1): View {
    try {
      return this.read(childPage(this.page(level), this.index(level)), level - 1);
    } catch (thrown) {
      if (thrown === MISS) this.missAhead(level, step);
      throw thrown;
    }
  }

  /** Adds the pages after a missed page to the pending load: first its siblings, then its parent's siblings and their children. */
  protected missAhead(level: number, step: 1 | -1, pageCount = READ_AHEAD * this.#turnCount): void {
    const { height } = this.tree;
    let left = Math.max(pageCount, this.tree.tx.walkPages ?? 0);
    for (let above = level; above <= height && left > 0; above++) {
      left = this.#missChildren(this.page(above), { level: above, from: this.index(above) + step, step, left });
    }
  }

  /**
   * Adds a page's descendants to the pending load, and returns the remaining read-ahead budget.
   * It can descend only through cached pages.
   */
  #missChildren(page: View, ahead: Ahead): number {
    const { tx, id } = this.tree;
    const { level, step } = ahead;
    let { left } = ahead;
    for (let i = ahead.from; i >= 0 && i < slotCount(page) && left > 0; i += step) {
      const number = childPage(page, i);
      left--;
      if (tx.missAlso?.(id, number) !== false || level === 1) continue;
      const child = new View();
      tx.readPage(id, number, child);
      if (isBuffer(child) && !this.#passBuffer(child)) continue;
      const from = step === 1 ? 0 : slotCount(child) - 1;
      left = this.#missChildren(child, { level: level - 1, from, step, left });
    }
    return left;
  }

  /** Adds a write buffer's pages to the pending load. If its inner page is cached, points `page` at that page and returns true. */
  #passBuffer(page: View): boolean {
    const { tx, id } = this.tree;
    if (tx.missAlso?.(id, innerPageOf(page)) !== false) return false;
    for (const spill of spillPagesOf(page)) tx.missAlso(id, spill);
    tx.readPage(id, innerPageOf(page), page);
    return true;
  }

  protected show(index: number): boolean {
    this.indexes[0] = index;
    const leaf = this.page(0);
    const at = elementAt(leaf, index);
    if (this.#tree?.kind === KEYED) viewKey(leaf, at, this.key);
    viewValue(leaf, at, this.value);
    return true;
  }

  protected read(number: PageNumber, level: number): View {
    const { tree } = this;
    let view = this.#pages[level];
    if (view === undefined) {
      view = new View();
      this.#pages[level] = view;
    }
    tree.tx.readPage(tree.id, number, view);
    return view;
  }

  protected page(level: number): View {
    return present(this.#pages[level], "a cursor's page");
  }

  protected index(level: number): number {
    return present(this.indexes[level], "a cursor's index");
  }
}
