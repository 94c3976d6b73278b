/**
 * TreeCursor: a place in a keyed tree or a list, moved forwards and backwards over its elements, O(1) a step.
 * It is void once the tree is changed or the transaction ends. One object can be moved to other trees.
 */

import { present } from "../../base/assert.ts";
import { MISS, type PageNumber, View } from "../transaction.ts";
import { innerPageOf, isBuffer, spillPagesOf } from "./buffer-page.ts";
import type { ElementTree } from "./element-tree.ts";
import { childAtPosition, childCount, childPage, countBefore, findChild } from "./inner-page.ts";
import { KeySearch } from "./key-search.ts";
import { elementAt, findElement, viewKey, viewValue } from "./leaf-page.ts";
import { KEYED, leafSlotBytes, slotCount } from "./page.ts";

/** Pages that a walk reads ahead for each leaf that it has come through, where one is not cached. */
const READ_AHEAD = 4;

/** Which children of a page of `level` are read ahead: from this one on, so many pages at most. */
interface Ahead {
  readonly level: number;
  readonly from: number;
  readonly step: 1 | -1;
  readonly left: number;
}

export class TreeCursor {
  /** The key of the element (keyed trees). */
  readonly key = new View();
  /** The value of the element; in a list, the element. */
  readonly value = new View();
  #tree: ElementTree | undefined;
  readonly #search = new KeySearch();
  readonly #pages: View[] = [];
  protected readonly indexes: number[] = [];
  /** Leaves that were left for the next one since the cursor was sent somewhere. */
  #turnCount = 0;

  /** Goes to the first element whose key is not below `buf[start, end)`. False where there is none. */
  seekKey(tree: ElementTree, buf: Buffer, start: number, end: number): boolean {
    this.descendToKey(tree, buf, start, end);
    return this.index(0) < slotCount(this.leaf) ? this.show(this.index(0)) : this.#turn(1);
  }

  /** Goes to the element at position `rank`. False where the tree is not that long. */
  seekRank(tree: ElementTree, rank: number): boolean {
    return rank >= 0 && rank < tree.count && this.show(this.descendToRank(tree, rank, 0));
  }

  /** Goes to the element behind. False, and the cursor void, at the end. */
  next(): boolean {
    const index = this.index(0) + 1;
    return index < slotCount(this.page(0)) ? this.show(index) : this.#turn(1);
  }

  /** The leaf of the element. */
  get leaf(): View {
    return this.page(0);
  }

  /** Goes to the first element of the next leaf. False, and the cursor void, at the end. */
  nextLeaf(): boolean {
    return this.#turn(1);
  }

  /** Goes to the element before. False, and the cursor void, at the start. */
  previous(): boolean {
    const index = this.index(0) - 1;
    return index >= 0 ? this.show(index) : this.#turn(-1);
  }

  protected get tree(): ElementTree {
    return present(this.#tree, "a cursor's tree");
  }

  /** Reads the pages down to the key's leaf. The index there may be the leaf's count. */
  protected descendToKey(tree: ElementTree, buf: Buffer, start: number, end: number): void {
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
    this.indexes[0] = findElement(this.read(number, 0), search);
  }

  /** Reads the pages down to that of `lastLevel` which has this rank. Returns the rank below that page. */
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
    if (leaf !== undefined && lastLevel === 0) leaf.lookBeforeEnd = leafSlotBytes(tree.kind) * (rest + 1);
    this.read(number, lastLevel);
    return rest;
  }

  /** Goes to the nearest element of the leaf behind (1) or before (-1). */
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
    this.#turnCount++;
    for (; level > 0; level--) {
      const page = this.#readNext(level, step);
      this.indexes[level - 1] = step === 1 ? 0 : slotCount(page) - 1;
    }
    return this.show(this.index(0));
  }

  /** Reads the child that the cursor goes to. Who has come far goes on: where it is missed, more are read with it. */
  #readNext(level: number, step: 1 | -1): View {
    try {
      return this.read(childPage(this.page(level), this.index(level)), level - 1);
    } catch (thrown) {
      if (thrown === MISS) this.missAhead(level, step);
      throw thrown;
    }
  }

  /** Has the pages behind the one that was missed read with it: its siblings, then those of its parent with their children. */
  protected missAhead(level: number, step: 1 | -1): void {
    const { height } = this.tree;
    let left = READ_AHEAD * this.#turnCount;
    for (let above = level; above <= height && left > 0; above++) {
      left = this.#missChildren(this.page(above), { level: above, from: this.index(above) + step, step, left });
    }
  }

  /** How many pages may still be read ahead then. Of those that are not cached nobody knows the children yet. */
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

  /** Has a write buffer's pages read ahead. Points `page` at its inner page, if that is cached. */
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
