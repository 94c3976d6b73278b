/**
 * ElementTree: the base of keyed trees and lists. It inserts, replaces and removes elements in leaves, and splits full leaves.
 * A leaf is normally split in the middle. There are two exceptions:
 * - At either end of the tree, the new element gets a new leaf. So ascending or descending inserts leave full pages.
 * - If the new element is too large for its half, the leaf is split at that element.
 */

import { assert, present } from "../../base/assert.ts";
import { compareRanges } from "../../base/bytes/bytes.ts";
import { type PageNumber, View } from "../transaction.ts";
import { childAtPosition, childCount, childHolding, childPage, childSize, countBefore } from "./inner-page.ts";
import {
  appendElements,
  elementAt,
  elementBytes,
  elementContentBytes,
  elementsContentBytes,
  insertElement,
  NewElement,
  overwriteElement,
  removeElements,
  viewKey,
} from "./leaf-page.ts";
import {
  capacityFor,
  contentBytes,
  freeBytes,
  garbageBytes,
  HEADER_BYTES,
  KEYED,
  LEAF_MAX_BYTES,
  type LIST,
  makeLeafPage,
  slotCount,
} from "./page.ts";
import { PageTree } from "./page-tree.ts";

/** A leaf is rewritten into a smaller buffer if its buffer exceeds both this size and twice its content. */
const LOOSE_BYTES = 1024;

/**
 * A full leaf with garbage is split instead of compacted if its content exceeds this size.
 * Compacting would free room for only a few more changes.
 */
const PACKED_MAX_BYTES = (7 * LEAF_MAX_BYTES) / 8;

/**
 * The elements [from, to) of a split leaf that go into one part.
 * `newIndex` is the new element's index in that part, or -1 if it goes elsewhere.
 */
interface PartRange {
  readonly from: number;
  readonly to: number;
  readonly newIndex: number;
}

export abstract class ElementTree extends PageTree {
  /** The element that is being put. */
  protected readonly element = new NewElement();
  readonly #firstKey = new View();
  readonly #lastKey = new View();

  constructor(kind: typeof KEYED | typeof LIST) {
    super(kind);
  }

  /**
   * Returns an upper bound for the size of the elements from `position` to the end.
   * It reads only inner pages, so it counts the whole leaf that contains `position`.
   */
  boundSizeFrom(position: number): number {
    if (position >= this.count) return 0;
    let number = this.root;
    let rest = position;
    let total = this.count;
    let sizeBytes = this.sizeBytes;
    for (let level = this.height; level > 0; level--) {
      const page = this.read(number, level);
      const index = childAtPosition(page, rest, total);
      for (let i = 0; i < index; i++) sizeBytes -= childSize(page, i);
      rest -= countBefore(page, index);
      total = childCount(page, index);
      number = childPage(page, index);
    }
    return sizeBytes;
  }

  /** Appends a whole leaf to the tree, for tree-appender.ts. The leaf's buffer then belongs to the transaction. */
  appendLeaf(leaf: View): void {
    this.deltaCount = slotCount(leaf);
    this.deltaSize = contentBytes(leaf);
    if (this.count === 0) this.writePage(this.root, leaf);
    else this.#appendBelow(leaf, { number: this.root, level: this.height, edges: ElementTree.allEdges });
    this.finish();
  }

  #appendBelow(leaf: View, { number, level, edges }: { number: PageNumber; level: number; edges: number }): void {
    const page = this.read(number, level);
    const last = slotCount(page) - 1;
    this.noteEdges(level, edges);
    if (level > 0) {
      const child = { number: childPage(page, last), level: level - 1, edges: this.edgesOf(page, last, edges) };
      this.#appendBelow(leaf, child);
      this.absorb(level, last);
      return;
    }
    // Present the append to the parent pages as a split of the last leaf into itself and the new leaf.
    const kept = this.addPart(number);
    kept.count = slotCount(page);
    kept.sizeBytes = contentBytes(page);
    const added = this.addPart(this.newPageNumber());
    added.count = this.deltaCount;
    added.sizeBytes = this.deltaSize;
    if (this.kind === KEYED) this.#separate(page, leaf, added.separator);
    this.writePage(added.number, leaf);
  }

  /** Inserts `element` at `index` of the leaf in `page`. If it does not fit, the leaf is split into `parts`. */
  protected insertIntoLeaf(page: View, index: number): void {
    const number = this.numberOf(0);
    const added = elementContentBytes(this.kind, this.element.heapBytes(this.kind));
    this.deltaCount = 1;
    this.deltaSize = added;
    if (slotCount(page) === 0) this.#writeSingle(number, added);
    else if (this.#hasRoom(page, added)) {
      this.edit(number, page, added);
      insertElement(page, index, this.element);
    } else this.#splitLeaf(page, index);
  }

  /** Whether `insertIntoLeaf` can insert `element` without splitting or replacing the leaf, so that `page` stays valid. */
  protected fitsInto(page: View): boolean {
    return (
      slotCount(page) > 0 && this.#hasRoom(page, elementContentBytes(this.kind, this.element.heapBytes(this.kind)))
    );
  }

  /**
   * Whether a leaf has room for `addedBytes`.
   * A leaf that would first need compacting has a lower limit, to avoid compacting it repeatedly.
   */
  #hasRoom(page: View, addedBytes: number): boolean {
    const length = HEADER_BYTES + contentBytes(page) + addedBytes;
    const isPacked = garbageBytes(page) > 0 && freeBytes(page) < addedBytes;
    return length <= (isPacked ? PACKED_MAX_BYTES : LEAF_MAX_BYTES);
  }

  /** Replaces element `index` of the leaf in `page` with `element`. */
  protected replaceInLeaf(page: View, index: number): void {
    const number = this.numberOf(0);
    const at = elementAt(page, index);
    const oldBytes = elementBytes(page, at);
    const newBytes = this.element.heapBytes(this.kind);
    if (slotCount(page) === 1 && newBytes !== oldBytes) {
      this.#writeSingle(number, elementContentBytes(this.kind, newBytes));
    } else if (newBytes <= oldBytes) {
      this.editBytes(number, page, at - page.start, at - page.start + oldBytes);
      overwriteElement(page, index, this.element);
    } else {
      this.edit(number, page, 0);
      removeElements(page, index, 1);
      this.insertIntoLeaf(page, index);
    }
    this.deltaCount = 0;
    this.deltaSize = newBytes - oldBytes;
  }

  protected override removeFromLeaf(number: PageNumber, page: View, from: number, to: number): void {
    const freed = elementsContentBytes(page, from, to);
    this.deltaCount = from - to;
    this.deltaSize = -freed;
    const isEmptied = to - from === slotCount(page);
    if (isEmptied && this.height > 0) return;
    this.edit(number, page, 0);
    removeElements(page, from, to - from);
    const length = page.end - page.start;
    if (length > LOOSE_BYTES && length > 2 * (HEADER_BYTES + contentBytes(page))) this.rewrite(number, page, 0);
  }

  /** For lists: reads the leaf that holds `position` into `leaf`, and returns the element's index in it. */
  protected goToPosition(position: number): number {
    let number = this.root;
    let rest = position;
    for (let level = this.height; level > 0; level--) {
      const page = this.read(number, level);
      const index = childHolding(page, rest);
      rest -= countBefore(page, index);
      number = childPage(page, index);
    }
    this.read(number, 0);
    return rest;
  }

  /** The leaf that was read last. */
  protected get leaf(): View {
    return present(this.views[0], "the leaf that was read");
  }

  /** Writes a leaf that holds only the new element. */
  #writeSingle(number: PageNumber, addedBytes: number): void {
    makeLeafPage(this.fresh, this.kind, capacityFor(HEADER_BYTES + addedBytes, LEAF_MAX_BYTES));
    insertElement(this.fresh, 0, this.element);
    this.writePage(number, this.fresh);
  }

  #splitLeaf(page: View, index: number): void {
    const number = this.numberOf(0);
    const count = slotCount(page);
    const ranges =
      (count >= 2 && !this.isAtTreeEnd(0, index, count) && this.#cutInMiddle(page, index)) ||
      this.#cutAtElement(page, index);
    let isFirst = true;
    for (const range of ranges) {
      const part = this.addPart(isFirst ? number : this.newPageNumber());
      isFirst = false;
      this.#fillPart(part.page, page, range);
      part.count = slotCount(part.page);
      part.sizeBytes = contentBytes(part.page);
    }
    if (this.kind === KEYED) this.#separateParts();
    for (let i = 0; i < this.partCount; i++) {
      const part = present(this.parts[i], "a part");
      this.writePage(part.number, part.page);
    }
  }

  /**
   * Plans a split into two halves, one of which gets the new element.
   * Returns undefined if the element does not fit into its half.
   */
  #cutInMiddle(page: View, index: number): readonly PartRange[] | undefined {
    const count = slotCount(page);
    const half = contentBytes(page) / 2;
    let cut = 0;
    let left = 0;
    while (cut < count - 1 && (cut === 0 || left < half)) {
      left += elementsContentBytes(page, cut, cut + 1);
      cut++;
    }
    const right = contentBytes(page) - left;
    const isLeft = index < cut || (index === cut && left <= right);
    if (HEADER_BYTES + (isLeft ? left : right) + this.deltaSize > LEAF_MAX_BYTES) return undefined;
    return [
      { from: 0, to: cut, newIndex: isLeft ? index : -1 },
      { from: cut, to: count, newIndex: isLeft ? -1 : index - cut },
    ];
  }

  /**
   * Plans a split at the new element. In the middle of a leaf, the element joins a side that has room.
   * Otherwise it gets a leaf of its own.
   */
  #cutAtElement(page: View, index: number): readonly PartRange[] {
    const count = slotCount(page);
    const room = LEAF_MAX_BYTES - HEADER_BYTES - this.deltaSize;
    const before: PartRange = { from: 0, to: index, newIndex: -1 };
    const alone: PartRange = { from: index, to: index, newIndex: 0 };
    const behind: PartRange = { from: index, to: count, newIndex: -1 };
    if (index === 0) return [alone, behind];
    if (index === count) return [before, alone];
    if (elementsContentBytes(page, 0, index) <= room) return [{ ...before, newIndex: index }, behind];
    if (elementsContentBytes(page, index, count) <= room) return [before, { ...behind, newIndex: 0 }];
    return [before, alone, behind];
  }

  #fillPart(target: View, source: View, range: PartRange): void {
    const { from, to, newIndex } = range;
    const content = elementsContentBytes(source, from, to) + (newIndex >= 0 ? this.deltaSize : 0);
    makeLeafPage(target, this.kind, capacityFor(HEADER_BYTES + content, LEAF_MAX_BYTES));
    if (newIndex < 0) {
      appendElements(target, source, from, to);
      return;
    }
    appendElements(target, source, from, from + newIndex);
    insertElement(target, newIndex, this.element);
    appendElements(target, source, from + newIndex, to);
  }

  /**
   * After a leaf was split, computes the shortest key
   * that separates each resulting page from the previous page, for their parent.
   */
  #separateParts(): void {
    for (let i = 1; i < this.partCount; i++) {
      const left = present(this.parts[i - 1], "a part").page;
      const part = present(this.parts[i], "a part");
      this.#separate(left, part.page, part.separator);
    }
  }

  #separate(left: View, right: View, separator: View): void {
    const last = this.#lastKey;
    const first = this.#firstKey;
    viewKey(left, elementAt(left, slotCount(left) - 1), last);
    viewKey(right, elementAt(right, 0), first);
    const order = compareRanges(last.buf, last.start, last.end, first.buf, first.start, first.end);
    assert(order < 0, "the keys of neighbouring leaves ascend");
    makeSeparator(last, first, separator);
  }
}

/** Sets `out` to a copy of the shortest prefix of `first` that sorts after `last`. */
function makeSeparator(last: View, first: View, out: View): void {
  const longest = Math.min(last.end - last.start, first.end - first.start);
  let shared = 0;
  while (shared < longest && last.buf[last.start + shared] === first.buf[first.start + shared]) shared++;
  const end = Math.min(first.start + shared + 1, first.end);
  out.buf = Buffer.from(first.buf.subarray(first.start, end));
  out.start = 0;
  out.end = out.buf.length;
}
