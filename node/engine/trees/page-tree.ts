/**
 * PageTree: the base of all B+trees of pages. It propagates a change from a leaf up to the descriptor (totals, splits and
 * merges), and removes ranges. The variants are:
 *   keyed-tree.ts  ordered by the bytes of keys      list-tree.ts  by position      byte-tree.ts  chunks of a string
 * cursor.ts iterates over keyed trees and lists.
 *
 * A tree object is only a reusable handle on a descriptor, which is 32 bytes within a record.
 * Call `create` or `open`, and use the tree.
 * If `isChanged` is then set, write the descriptor back into the record.
 * The handle caches no pages. After a MISS, it only has to be opened again.
 * Byte ranges in arguments must not point into the same tree's pages. Returned Views are valid until the tree changes.
 *
 * Invariants (checked by test/support/storage/tree-invariants.ts)
 * - The descriptor and the inner pages have the exact counts and sizes of their subtrees.
 * - Only the root of an empty tree can be an empty page.
 * - Two adjacent siblings are merged if they fit into MERGE_LEAF_BYTES or MERGE_INNER_BYTES, unless a write buffer prevented it.
 * - A root that is an inner page has at least two children.
 * - A page that is no longer part of the tree has been deleted.
 */

import { assert, present } from "../../base/assert.ts";
import { type PageNumber, type Transaction, View } from "../transaction.ts";
import { isBuffer } from "./buffer-page.ts";
import {
  appendEntries,
  childAtPosition,
  childCount,
  childPage,
  childSize,
  countBefore,
  entriesContentBytes,
  entryContentBytes,
  insertEntry,
  removeEntries,
  setChild,
  setChildCount,
  setChildSize,
  totalsEnd,
  totalsStart,
  viewSeparator,
} from "./inner-page.ts";
import { appendElements } from "./leaf-page.ts";
import {
  BYTES,
  capacityFor,
  contentBytes,
  HEADER_BYTES,
  HOLE,
  INNER_MAX_BYTES,
  INNER_MIN_CHILDREN,
  KEYED,
  LEAF_MAX_BYTES,
  makeInnerPage,
  makeLeafPage,
  slotCount,
} from "./page.ts";
import { NO_SEPARATOR, readTogether, TreePages } from "./tree-pages.ts";

/**
 * Adjacent pages are merged if they fit into this size.
 * It is less than a full page, so that the merged page is not split again at once.
 */
const MERGE_LEAF_BYTES = (3 * LEAF_MAX_BYTES) / 4;
const MERGE_INNER_BYTES = (3 * INNER_MAX_BYTES) / 4;

/**
 * Bit flags for a page on the left or right edge of the tree.
 * Such pages are split unevenly, so that sequential inserts leave full pages.
 */
const LEFT_EDGE = 1;
const RIGHT_EDGE = 2;
const BOTH_EDGES = LEFT_EDGE | RIGHT_EDGE;

/** One of the pages that a page became when it was split. */
class Part {
  number: PageNumber = 0;
  count = 0;
  sizeBytes = 0;
  readonly page = new View();
  /** In a keyed tree, the separator between the previous part and this part. Unused for the first part. */
  readonly separator = new View();
}

/** A range of this many elements may span many inner pages, so its removal reads them together first. */
const LONG_RANGE_COUNT = 1024;

/** A split makes at most three pages: the elements before the new element, the new element, and the elements after it. */
const MAX_PARTS = 3;

export abstract class PageTree extends TreePages {
  // How much the current operation has changed the number and the size of the elements.
  // `absorb` adds these deltas to each parent page, on the way from the leaf to the root.
  protected deltaCount = 0;
  protected deltaSize = 0;
  /** The number of `parts` into which the page was split, or 0 without a split. */
  protected partCount = 0;
  protected readonly parts: readonly Part[] = Array.from({ length: MAX_PARTS }, () => new Part());
  /** Set when an inner page has lost a child. Its parent then checks whether that page can be merged with a sibling. */
  #hasLostEntry = false;
  /** The edge flags (LEFT_EDGE, RIGHT_EDGE) of the pages on the current change's path, by level. */
  readonly #edges: number[] = [];
  readonly #left = new View();
  readonly #right = new View();
  readonly #separator = new View();

  override create(tx: Transaction): void {
    this.#forgetChange();
    super.create(tx);
  }

  /** Opens a tree, and clears the state of any change that a MISS has interrupted. */
  override open(tx: Transaction, buf: Buffer, at: number): void {
    this.#forgetChange();
    super.open(tx, buf, at);
  }

  #forgetChange(): void {
    this.partCount = 0;
    this.#hasLostEntry = false;
  }

  /** Removes the positions [from, to) in O(pages + log n). Leaves that lie wholly in the range are deleted without being read. */
  removeRange(from: number, to: number): void {
    assert(from >= 0 && from <= to && to <= this.count, "a range that is removed lies within the tree");
    if (from === to) return;
    if (to - from >= LONG_RANGE_COUNT) this.readInnerPages(from, to);
    this.#removeIn(this.root, this.height, { from, to, total: this.count });
    this.finish();
  }

  /** Reads the inner pages above the positions [from, to). It goes level by level, so each level causes at most one MISS. */
  readInnerPages(from: number, to: number): void {
    let numbers = [this.root];
    let firstPosition = 0;
    for (let level = this.height; level > 0; level--) {
      const pages = readTogether(this, numbers);
      if (level === 1) return;
      numbers = [];
      let position = firstPosition;
      for (const page of pages) {
        for (let i = 0; i < slotCount(page) && position < to; i++) {
          position += childCount(page, i);
          if (position <= from) firstPosition = position;
          else numbers.push(childPage(page, i));
        }
      }
    }
  }

  /** Removes [from, to) from the leaf in `page`, and sets `deltaCount` and `deltaSize` accordingly. */
  protected abstract removeFromLeaf(number: PageNumber, page: View, from: number, to: number): void;

  // ---- changes, from the leaf upwards

  /** Returns the edge flags of child `index`, given its parent's flags in `edges`. */
  protected edgesOf(page: View, index: number, edges: number): number {
    return edges & ((index === 0 ? LEFT_EDGE : 0) | (index === slotCount(page) - 1 ? RIGHT_EDGE : 0));
  }

  protected static readonly allEdges = BOTH_EDGES;

  /** Records the edge flags of the current page at `level`. */
  protected noteEdges(level: number, edges: number): void {
    this.#edges[level] = edges;
  }

  /**
   * Whether an insert at `index` is at either end of the whole tree.
   * `count` is the number of slots in the current page at `level`.
   */
  protected isAtTreeEnd(level: number, index: number, count: number): boolean {
    const edges = this.#edges[level] as number;
    return (index === count && (edges & RIGHT_EDGE) !== 0) || (index === 0 && (edges & LEFT_EDGE) !== 0);
  }

  /**
   * Updates the current inner page at `level` after its child `index` has changed.
   * It adjusts the child's totals, and handles a child that was split, is now empty, or can be merged with a sibling.
   */
  protected absorb(level: number, index: number): void {
    const page = present(this.views[level], "the view of a level");
    const hasChildShrunk = this.#hasLostEntry;
    this.#hasLostEntry = false;
    if (this.partCount > 0) {
      this.#replaceChild(level, index);
      return;
    }
    if (this.deltaCount === 0 && this.deltaSize === 0 && !hasChildShrunk) return;
    const count = childCount(page, index) + this.deltaCount;
    const mayMerge = this.deltaSize < 0 || hasChildShrunk;
    // If only the child's totals change, as in most inserts, make only those bytes editable.
    // All editable bytes must first be copied, for a possible rollback.
    if (count === 0 || mayMerge) this.edit(this.numberOf(level), page, 0);
    else this.editBytes(this.numberOf(level), page, totalsStart(page, index), totalsEnd(page, index));
    if (count === 0) {
      this.tx.deletePage(this.id, childPage(page, index));
      removeEntries(page, index, 1);
      this.#hasLostEntry = true;
      this.#mergeAround(page, level, { from: index - 1, to: index, areInnerChecked: false });
      return;
    }
    setChildCount(page, index, count);
    setChildSize(page, index, childSize(page, index) + this.deltaSize);
    if (mayMerge) {
      this.#mergeAround(page, level, { from: index - 1, to: index + 1, areInnerChecked: hasChildShrunk });
    }
  }

  /** Ends a change: updates the descriptor's totals, and adds or removes a root level if needed. */
  protected finish(): void {
    this.count += this.deltaCount;
    this.sizeBytes += this.deltaSize;
    assert(this.count >= 0 && this.sizeBytes >= 0, "a tree's totals are never negative");
    if (this.deltaCount !== 0 || this.deltaSize !== 0 || this.partCount > 0) this.isChanged = true;
    if (this.partCount > 0) this.#growRoot();
    if (this.#hasLostEntry) this.#shrinkRoot();
    this.#hasLostEntry = false;
  }

  /** Replaces child `index`, which was split, with the pages in `parts`. Splits this inner page too if it becomes too large. */
  #replaceChild(level: number, index: number): void {
    const number = this.numberOf(level);
    const page = present(this.views[level], "the view of a level");
    let need = 0;
    for (let i = 1; i < this.partCount; i++) {
      const separator = this.#part(i).separator;
      need += entryContentBytes(this.kind, separator.end - separator.start);
    }
    this.edit(number, page, need);
    const isAtEnd = this.isAtTreeEnd(level, index, slotCount(page) - 1);
    for (let i = 0; i < this.partCount; i++) {
      const part = this.#part(i);
      if (i > 0) insertEntry(page, index + i, part.separator);
      this.#setPart(page, index + i, part);
    }
    const behind = index + this.partCount;
    this.partCount = 0;
    // The pages from the split are smaller than the original page, so try to merge them with their neighbours.
    this.#mergeAround(page, level, { from: index - 1, to: behind, areInnerChecked: true });
    const count = slotCount(page);
    if (HEADER_BYTES + contentBytes(page) <= INNER_MAX_BYTES || count <= INNER_MIN_CHILDREN) return;
    const cut = isAtEnd ? (index === 0 ? 1 : count - 1) : this.#middleEntry(page);
    this.#splitInner(number, page, cut);
  }

  /** Returns the child index at which to split an inner page, so that both halves have about the same size in bytes. */
  #middleEntry(page: View): number {
    const count = slotCount(page);
    const half = contentBytes(page) / 2;
    let before = 0;
    for (let i = 1; i < count - 1; i++) {
      before += entriesContentBytes(page, i - 1, i);
      if (before >= half) return i;
    }
    return count - 1;
  }

  #splitInner(number: PageNumber, page: View, cut: number): void {
    const count = slotCount(page);
    const left = this.addPart(number);
    this.packPage(left.page, page, 0, cut, 0);
    const right = this.addPart(this.newPageNumber());
    this.packPage(right.page, page, cut, count, 0);
    if (this.kind === KEYED) {
      viewSeparator(page, cut, right.separator);
      right.separator.buf = Buffer.from(right.separator.buf.subarray(right.separator.start, right.separator.end));
      right.separator.start = 0;
      right.separator.end = right.separator.buf.length;
    }
    for (let i = 0; i < count; i++) {
      const part = i < cut ? left : right;
      part.count += childCount(page, i);
      part.sizeBytes += childSize(page, i);
    }
    this.writePage(left.number, left.page);
    this.writePage(right.number, right.page);
  }

  /** Adds a part to the split of the current page, and returns it. */
  protected addPart(number: PageNumber): Part {
    const part = this.#part(this.partCount++);
    part.number = number;
    part.count = 0;
    part.sizeBytes = 0;
    return part;
  }

  #part(index: number): Part {
    return present(this.parts[index], "a part of a split page");
  }

  /** Stores a part's page number and totals as child `index` of an editable inner page. */
  #setPart(page: View, index: number, { number, count, sizeBytes }: Part): void {
    setChild(page, index, number);
    setChildCount(page, index, count);
    setChildSize(page, index, sizeBytes);
  }

  #growRoot(): void {
    let content = 0;
    for (let i = 0; i < this.partCount; i++) {
      const separator = this.#part(i).separator;
      content += entryContentBytes(this.kind, i === 0 ? 0 : separator.end - separator.start);
    }
    const page = this.fresh;
    makeInnerPage(page, this.kind, capacityFor(HEADER_BYTES + content, INNER_MAX_BYTES));
    for (let i = 0; i < this.partCount; i++) {
      const part = this.#part(i);
      insertEntry(page, i, i === 0 ? NO_SEPARATOR : part.separator);
      this.#setPart(page, i, part);
    }
    this.root = this.newPageNumber();
    this.writePage(this.root, page);
    this.height++;
    this.partCount = 0;
  }

  #shrinkRoot(): void {
    this.isChanged = true;
    while (this.height > 0) {
      const page = this.read(this.root, this.height);
      const count = slotCount(page);
      if (count > 1 || isBuffer(page)) return;
      const child = count === 1 ? childPage(page, 0) : 0;
      this.tx.deletePage(this.id, this.root);
      if (child === 0) {
        this.height = 0;
        this.makeEmptyRoot();
        return;
      }
      this.root = child;
      this.height--;
    }
  }

  // ---- merges

  /**
   * Merges each pair of adjacent children in [from, to] that is small enough. `page` is their parent, and must be editable.
   * The parent knows the sizes of leaves, but children that are inner pages must be read to learn their sizes.
   * So they are checked only with `areInnerChecked`, which the caller sets if one of them may have shrunk.
   */
  #mergeAround(page: View, level: number, range: { from: number; to: number; areInnerChecked: boolean }): void {
    if (this.kind === BYTES || (level > 1 && !range.areInnerChecked)) return;
    let index = Math.max(0, range.from);
    let last = range.to;
    while (index < Math.min(last, slotCount(page) - 1)) {
      const isMerged = level === 1 ? this.#mergeLeaves(page, index) : this.#mergeInner(page, level, index);
      if (isMerged) last--;
      else index++;
    }
  }

  #mergeLeaves(page: View, index: number): boolean {
    const content = childSize(page, index) + childSize(page, index + 1);
    if (HEADER_BYTES + content > MERGE_LEAF_BYTES) return false;
    const merged = new View();
    makeLeafPage(merged, this.kind, capacityFor(HEADER_BYTES + content, LEAF_MAX_BYTES));
    this.#readPair(page, index);
    appendElements(merged, this.#left, 0, slotCount(this.#left));
    appendElements(merged, this.#right, 0, slotCount(this.#right));
    this.#putMerged(page, index, merged);
    return true;
  }

  #mergeInner(page: View, level: number, index: number): boolean {
    this.#readPair(page, index);
    if (isBuffer(this.#left) || isBuffer(this.#right)) return false;
    const separator = this.#separator;
    if (this.kind === KEYED) viewSeparator(page, index + 1, separator);
    const joint = this.kind === KEYED ? separator.end - separator.start : 0;
    const content = contentBytes(this.#left) + contentBytes(this.#right) + joint;
    // In the merged page, the right page's first child gets the parent's separator instead of an empty separator.
    // `content` includes that separator's bytes. The 8 extra bytes leave room for its length varint.
    const length = HEADER_BYTES + content + 8;
    if (length > MERGE_INNER_BYTES) return false;
    const merged = new View();
    makeInnerPage(merged, this.kind, capacityFor(length, INNER_MAX_BYTES));
    appendEntries(merged, this.#left, { from: 0, to: slotCount(this.#left), firstSeparator: NO_SEPARATOR });
    appendEntries(merged, this.#right, { from: 0, to: slotCount(this.#right), firstSeparator: separator });
    // The left page's last child and the right page's first child are siblings now, so try to merge them too.
    const joined = slotCount(this.#left);
    this.#mergeAround(merged, level - 1, { from: joined - 1, to: joined, areInnerChecked: true });
    this.#putMerged(page, index, merged);
    return true;
  }

  #readPair(page: View, index: number): void {
    this.tx.readPage(this.id, childPage(page, index), this.#left);
    this.tx.readPage(this.id, childPage(page, index + 1), this.#right);
  }

  #putMerged(page: View, index: number, merged: View): void {
    this.writePage(childPage(page, index), merged);
    this.tx.deletePage(this.id, childPage(page, index + 1));
    const count = childCount(page, index) + childCount(page, index + 1);
    setChildCount(page, index, count);
    setChildSize(page, index, childSize(page, index) + childSize(page, index + 1));
    removeEntries(page, index + 1, 1);
    this.#hasLostEntry = true;
  }

  // ---- ranges and whole trees

  /** Removes the positions [from, to) from a subtree with `total` elements, and sets `deltaCount` and `deltaSize` accordingly. */
  #removeIn(number: PageNumber, level: number, { from, to, total }: { from: number; to: number; total: number }): void {
    if (number === HOLE) {
      this.deltaCount = from - to;
      this.deltaSize = from - to;
      return;
    }
    const page = this.read(number, level);
    if (level === 0) {
      this.removeFromLeaf(number, page, from, to);
      return;
    }
    this.edit(number, page, 0);
    let removedCount = 0;
    let removedSize = 0;
    const firstTouched = childAtPosition(page, from, total);
    let index = firstTouched;
    let position = countBefore(page, index);
    let hasChildShrunk = false;
    let hasLostEntry = false;
    while (index < slotCount(page) && position < to) {
      const count = childCount(page, index);
      const size = childSize(page, index);
      const child = childPage(page, index);
      const start = Math.max(from, position);
      const end = Math.min(to, position + count);
      if (start === position && end === position + count) {
        this.#deleteSubtree(child, level - 1);
        removeEntries(page, index, 1);
        hasLostEntry = true;
        removedCount += count;
        removedSize += size;
      } else {
        this.#hasLostEntry = false;
        this.#removeIn(child, level - 1, { from: start - position, to: end - position, total: count });
        if (this.#hasLostEntry) hasChildShrunk = true;
        setChildCount(page, index, count + this.deltaCount);
        setChildSize(page, index, size + this.deltaSize);
        removedCount -= this.deltaCount;
        removedSize -= this.deltaSize;
        index++;
      }
      position += count;
    }
    this.#hasLostEntry = hasLostEntry;
    this.deltaCount = -removedCount;
    this.deltaSize = -removedSize;
    const around = { from: firstTouched - 1, to: firstTouched + 2, areInnerChecked: hasLostEntry || hasChildShrunk };
    this.#mergeAround(page, level, around);
  }

  #deleteSubtree(number: PageNumber, level: number): void {
    if (number === HOLE) return;
    if (level > 0) {
      const page = this.read(number, level);
      for (let i = 0; i < slotCount(page); i++) this.#deleteSubtree(childPage(page, i), level - 1);
    }
    this.tx.deletePage(this.id, number);
  }
}
