/**
 * KeyedTree: a B+tree that maps keys to values in key order (tree kind 1). Both are byte strings of any length.
 * Hashes, sets and sorted sets are built on it. All operations are O(log n). page-tree.ts explains how to use a tree handle.
 *
 *   const tree = new KeyedTree();            // a handle, to be kept and reused
 *   tree.create(tx);                         // or: tree.open(tx, view.buf, view.start + payload offset)
 *   tree.put(key…, value…)                   // returns true if the key is new
 *   tree.get(key…, out); tree.delete(key…)
 *   tree.deleteFrom(sortedKeys, index)       // deletes several keys of one leaf with one descent
 *   tree.count, tree.sizeBytes               // exact, and O(1)
 *   tree.countBelow(key…)                    // the number of smaller keys, which is the key's rank
 *   tree.removeRange(fromRank, toRank)       // deletes whole pages where it can
 *   if (tree.isChanged) tree.writeDescriptor(head, at)
 *   cursor.seekKey(tree, key…) / seekRank(tree, rank); cursor.key, cursor.value; cursor.next(), previous()
 */

import { assert } from "../../base/assert.ts";
import { copyRange } from "../../base/bytes/bytes.ts";
import { type PageNumber, type Transaction, View } from "../transaction.ts";
import { ElementTree } from "./element-tree.ts";
import { childCount, childPage, countBefore, findChild } from "./inner-page.ts";
import { KeySearch } from "./key-search.ts";
import { elementAt, findElement, findElementFromEnd, isKeyAt, placeBeforeEnd, viewValue } from "./leaf-page.ts";
import { KEYED } from "./page.ts";

/** Distinct keys in ascending order, which all lie in `buf`. */
export interface SortedKeys {
  readonly count: number;
  readonly buf: Buffer;
  startOf(index: number): number;
  endOf(index: number): number;
}

export class KeyedTree extends ElementTree {
  protected readonly search = new KeySearch();
  /** The leaf at which the last `get` ended, and the key's index in it. `replaceFound` uses them. */
  #foundPage: PageNumber = 0;
  protected foundIndex = 0;
  readonly #found = new View();
  protected mayReplace = false;
  /** Whether a bulk insert is in progress. It lasts from `beginRun` to `writeDescriptor`. */
  protected isInRun = false;
  /**
   * During a bulk insert (`beginRun`): the range of key prefixes that the current leaf covers.
   * A key whose prefix lies strictly between these bounds can go into that leaf without a descent from the root.
   */
  #runLow = 0;
  #runHigh = 0;
  /** The path of the last `put` or `add` from the root to its leaf: for each level, the index of the child that it took. */
  readonly #path: number[] = [];
  /**
   * The number and size of the elements that a bulk insert (`beginRun`) has added to the current
   * leaf without updating the parent pages.
   * `leaveLeaf` adds them to the parents' totals.
   */
  #uncounted = 0;
  #uncountedBytes = 0;
  /** During `deleteFrom`: its keys, and the index of the first one that it has not handled. */
  #batch: SortedKeys | undefined;
  #batchIndex = 0;

  constructor() {
    super(KEYED);
  }

  override create(tx: Transaction): void {
    this.#forgetRun();
    super.create(tx);
  }

  override open(tx: Transaction, buf: Buffer, at: number): void {
    this.#forgetRun();
    super.open(tx, buf, at);
  }

  /** Ends any run of inserts (`beginRun`), and writes the descriptor. */
  override writeDescriptor(buf: Buffer, at: number): void {
    this.leaveLeaf();
    this.isInRun = false;
    super.writeDescriptor(buf, at);
  }

  /**
   * Starts a run of inserts, which lasts until `writeDescriptor`.
   * Meanwhile the caller may use only `put` and `add`, and must not pause.
   * Consecutive keys in the same leaf then need no descent, and the parent pages are updated once per leaf.
   * The resulting pages are the same as without a run.
   */
  beginRun(): void {
    this.isInRun = true;
  }

  /** Points `out` at the value of the key `buf[start, end)`. If the key is missing, returns false and leaves `out` unchanged. */
  get(buf: Buffer, start: number, end: number, out: View): boolean {
    assert(!this.isInRun, "a run only adds keys");
    this.search.begin(buf, start, end);
    return this.getBelow(this.read(this.root, this.height), this.height, out);
  }

  /**
   * Replaces the value that `get` has just found with `value[start, end)`, without a second descent.
   * The tree must not have changed since that `get`.
   * Returns false and does nothing if the lengths differ.
   */
  replaceFound(value: Buffer, start: number, end: number): boolean {
    const { leaf } = this;
    const found = this.#found;
    viewValue(leaf, elementAt(leaf, this.foundIndex), found);
    if (found.end - found.start !== end - start) return false;
    const from = found.start - leaf.start;
    this.editBytes(this.#foundPage, leaf, from, from + end - start);
    copyRange(value, start, end, leaf.buf, leaf.start + from);
    return true;
  }

  has(buf: Buffer, start: number, end: number): boolean {
    return this.get(buf, start, end, this.#found);
  }

  /** Sets the key `buf[start, end)` to `value[valueStart, valueEnd)`. Returns true if the key is new. */
  put(buf: Buffer, start: number, end: number, value: Buffer, valueStart: number, valueEnd: number): boolean {
    this.element.setKey(buf, start, end);
    this.element.setValue(value, valueStart, valueEnd);
    return this.write(true);
  }

  /** Adds the key `buf[start, end)` with an empty value. If the key exists, returns false and writes nothing. */
  add(buf: Buffer, start: number, end: number): boolean {
    this.element.setKey(buf, start, end);
    this.element.setValue(buf, start, start);
    return this.write(false);
  }

  /** Removes a key. Returns false if it does not exist. */
  delete(buf: Buffer, start: number, end: number): boolean {
    assert(!this.isInRun, "a run only adds keys");
    this.search.begin(buf, start, end);
    this.deltaCount = 0;
    this.deltaSize = 0;
    this.deleteIn(this.read(this.root, this.height), this.height);
    if (this.deltaCount === 0) return false;
    this.finish();
    return true;
  }

  /**
   * Removes key `index` of `keys`, and some of the following keys that belong to the same leaf. Missing keys are skipped.
   * Returns the index with which the caller must continue. The resulting pages can differ from those of single deletions.
   */
  deleteFrom(keys: SortedKeys, index: number): number {
    this.#batch = keys;
    this.#batchIndex = index + 1;
    try {
      this.delete(keys.buf, keys.startOf(index), keys.endOf(index));
    } finally {
      this.#batch = undefined;
    }
    return this.#batchIndex;
  }

  /** Returns how many keys sort before `buf[start, end)`. For an existing key, that is its rank. */
  countBelow(buf: Buffer, start: number, end: number): number {
    const { search } = this;
    search.begin(buf, start, end);
    let number = this.root;
    let below = 0;
    for (let level = this.height; level > 0; level--) {
      const page = this.read(number, level);
      const index = this.#descend(page, level);
      below += countBefore(page, index);
      number = childPage(page, index);
    }
    return below + findElement(this.read(number, 0), search);
  }

  /**
   * After a MISS, adds the first uncached page on the path to this key to the pending load.
   * Returns false if the whole path is cached.
   */
  missAlso(buf: Buffer, start: number, end: number): boolean {
    this.search.begin(buf, start, end);
    return (
      this.isMissed(this.root) || (this.height > 0 && this.missBelow(this.read(this.root, this.height), this.height))
    );
  }

  /** The leaf at which the last `get` ended. */
  get foundLeaf(): PageNumber {
    return this.#foundPage;
  }

  protected isMissed(number: PageNumber): boolean {
    return this.tx.missAlso?.(this.id, number) !== false;
  }

  protected missBelow(page: View, level: number): boolean {
    const child = childPage(page, findChild(page, this.search));
    return this.isMissed(child) || (level > 1 && this.missBelow(this.read(child, level - 1), level - 1));
  }

  /** Like `get`, but starts at the page `top`, which must be the last page read at `topLevel`. */
  protected getBelow(top: View, topLevel: number, out: View): boolean {
    let page = top;
    for (let level = topLevel; level > 0; level--)
      page = this.read(childPage(page, this.#descend(page, level)), level - 1);
    const index = findElement(page, this.search);
    this.#foundPage = this.numberOf(0);
    this.foundIndex = index;
    if (!isKeyAt(page, index, this.search)) return false;
    viewValue(page, elementAt(page, index), out);
    return true;
  }

  /** Writes `element`, and returns whether its key is new. */
  protected write(mayReplace: boolean): boolean {
    const { keyBuf, keyStart, keyEnd } = this.element;
    this.search.begin(keyBuf, keyStart, keyEnd);
    if (this.isInRun && this.#insertInRun()) return true;
    this.mayReplace = mayReplace;
    this.deltaCount = 0;
    this.deltaSize = 0;
    this.putIn(this.read(this.root, this.height), this.height, KeyedTree.allEdges);
    const isNew = this.deltaCount > 0;
    this.finish();
    return isNew;
  }

  /** Returns the index of the child in which the search continues. */
  #descend(page: View, level: number): number {
    const index = findChild(page, this.search);
    if (level === 1) this.expectAccess(placeBeforeEnd(this.search, childCount(page, index)));
    return index;
  }

  protected putIn(page: View, level: number, edges: number): void {
    this.noteEdges(level, edges);
    if (level > 0) {
      const index = this.#descend(page, level);
      this.#path[level] = index;
      this.putIn(this.read(childPage(page, index), level - 1), level - 1, this.edgesOf(page, index, edges));
      this.absorb(level, index);
      return;
    }
    const index = findElement(page, this.search);
    if (isKeyAt(page, index, this.search)) {
      if (this.mayReplace) this.replaceInLeaf(page, index);
      return;
    }
    if (this.isInRun && this.fitsInto(page)) {
      this.#runLow = this.search.low;
      this.#runHigh = this.search.high;
    }
    this.insertIntoLeaf(page, index);
  }

  /**
   * Inserts `element` into the leaf of the previous insert, if its key is new, belongs there and fits.
   * Otherwise calls `leaveLeaf` and returns false.
   */
  #insertInRun(): boolean {
    const { search } = this;
    if (search.prefix > this.#runLow && search.prefix < this.#runHigh && this.fitsInto(this.leaf)) {
      const { leaf } = this;
      const index = findElementFromEnd(leaf, search);
      if (!isKeyAt(leaf, index, search)) {
        this.insertIntoLeaf(leaf, index);
        this.#uncounted++;
        this.#uncountedBytes += this.deltaSize;
        this.finish();
        return true;
      }
    }
    this.leaveLeaf();
    return false;
  }

  /**
   * Finishes the current leaf of a bulk insert (`beginRun`), by adding its new elements to the totals in its parent pages.
   * The next insert descends from the root again.
   */
  protected leaveLeaf(): void {
    if (this.#uncounted > 0) {
      this.deltaCount = this.#uncounted;
      this.deltaSize = this.#uncountedBytes;
      for (let level = 1; level <= this.height; level++) this.absorb(level, this.#path[level] as number);
    }
    this.#forgetLeaf();
  }

  #forgetLeaf(): void {
    this.#runHigh = 0;
    this.#uncounted = 0;
    this.#uncountedBytes = 0;
  }

  #forgetRun(): void {
    this.isInRun = false;
    this.#forgetLeaf();
  }

  protected deleteIn(page: View, level: number): void {
    this.noteEdges(level, 0);
    if (level > 0) {
      const index = this.#descend(page, level);
      this.deleteIn(this.read(childPage(page, index), level - 1), level - 1);
      this.absorb(level, index);
      return;
    }
    this.#deleteInLeaf(page);
    if (this.#batch !== undefined) this.#deleteFollowing(page, this.#batch);
  }

  /** During a deletion: whether the search key may be stored on the path above the current leaf. */
  protected mayBeAboveLeaf(): boolean {
    return false;
  }

  /** Removes the search key from its leaf, and adds that change to `deltaCount` and `deltaSize`. */
  #deleteInLeaf(leaf: View): void {
    const { search, deltaCount, deltaSize } = this;
    const index = findElement(leaf, search);
    if (!isKeyAt(leaf, index, search)) return;
    this.removeFromLeaf(this.numberOf(0), leaf, index, index + 1);
    this.deltaCount += deltaCount;
    this.deltaSize += deltaSize;
  }

  #deleteFollowing(leaf: View, keys: SortedKeys): void {
    const { search } = this;
    const { low, high } = search;
    for (; this.#batchIndex < keys.count; this.#batchIndex++) {
      search.begin(keys.buf, keys.startOf(this.#batchIndex), keys.endOf(this.#batchIndex));
      if (search.prefix >= high || this.mayBeAboveLeaf()) return;
      search.low = low;
      search.high = high;
      this.#deleteInLeaf(leaf);
    }
  }
}
