/**
 * Decides when an inner page gets a write buffer, and attaches and detaches buffers.
 * The thresholds here are fixed for WRITE_BUFFER_LEVEL, because every replica must build the same pages.
 *
 * Invariants
 * 1. A buffer stands directly above an inner page, and never above another buffer.
 * 2. A buffer takes over its inner page's number and gives it back when it is detached, so the parent's reference stays valid.
 *    That number is not among those that the buffer has reserved.
 */

import { assert } from "../../base/assert.ts";
import { MISS, type PageNumber, View } from "../transaction.ts";
import {
  addToFilter,
  BUFFER_NUMBERS,
  hashAt,
  innerPageOf,
  isAddedAt,
  isBuffer,
  makeBuffer,
  makeFilter,
  offsetAt,
  pagesOfBuffer,
  spillAt,
  spillPagesOf,
  writtenBytes,
} from "./buffer-page.ts";
import { childPage, childSize, countBefore } from "./inner-page.ts";
import { type NewElement, prefixAt, viewKey, viewValue } from "./leaf-page.ts";
import { slotCount } from "./page.ts";
import type { TreePages } from "./tree-pages.ts";

/**
 * The minimums for an inner page to get a write buffer, and to keep it.
 * A buffer pays off only over many leaves with small elements. The minimums for keeping a buffer are lower (hysteresis).
 */
const TO_GET = { leafCount: 16, elementsPerLeaf: 8 };
const TO_KEEP = { leafCount: 12, elementsPerLeaf: 6 };
/** A buffer's size limit is `elementsPerLeaf` average elements per leaf, but at most `share` of the leaves' total size. */
const LIMIT = { elementsPerLeaf: 10, share: 0.4 };
/**
 * If a buffer held only new keys, the next buffer's limit is higher by this share.
 * Unlike overwrites, new keys waste no space in a buffer.
 */
const BONUS_FOR_NEW_KEYS = 0.5;
/** A buffer is merged into its leaves if, after a deletion, it exceeds this share of their size. */
const SHARE_AFTER_DELETIONS = 0.7;

export function deservesBuffer(inner: View, hadOne: boolean): boolean {
  const { leafCount, elementsPerLeaf } = hadOne ? TO_KEEP : TO_GET;
  const count = slotCount(inner);
  return count >= leafCount && countBefore(inner, count) >= elementsPerLeaf * count;
}

export function hasOutgrownLeaves(buffer: View, inner: View): boolean {
  return slotCount(inner) < TO_KEEP.leafCount || writtenBytes(buffer) > SHARE_AFTER_DELETIONS * leafBytesOf(inner);
}

function leafBytesOf(inner: View): number {
  let sizeBytes = 0;
  for (let i = 0; i < slotCount(inner); i++) sizeBytes += childSize(inner, i);
  return sizeBytes;
}

export interface NewBuffer {
  /** The number of the inner page, which the buffer takes over. */
  readonly number: PageNumber;
  readonly firstPage: PageNumber;
  readonly hasFilter: boolean;
  /** The factor by which the buffer's usual size limit is multiplied. */
  readonly scale: number;
}

export function attachBuffer(tree: TreePages, inner: View, { number, firstPage, hasFilter, scale }: NewBuffer): void {
  const { tx, id } = tree;
  assert(!isBuffer(inner), "an inner page has at most one write buffer");
  assert(number < firstPage || number >= firstPage + BUFFER_NUMBERS, "a write buffer does not reserve its own number");
  const leafCount = slotCount(inner);
  const count = countBefore(inner, leafCount);
  const share = Math.min(LIMIT.share, (LIMIT.elementsPerLeaf * leafCount) / count);
  const limitBytes = Math.ceil(scale * share * leafBytesOf(inner));
  if (hasFilter) {
    const filter = makeFilter(count);
    for (const leaf of readTogether(tree, leavesOf(inner))) {
      for (let i = slotCount(leaf) - 1; i >= 0; i--) addToFilter(filter, prefixAt(leaf, i));
    }
    tx.writePage(id, firstPage + 1, filter.buf);
  }
  tx.writePage(id, firstPage, copyOf(inner).buf);
  tx.writePage(id, number, makeBuffer({ firstPage, limitBytes, hasFilter }));
}

/** The elements of a buffer that was taken out of its tree, in memory of their own. */
export class DetachedBuffer {
  readonly firstPage: PageNumber;
  readonly count: number;
  readonly addedCount: number = 0;
  readonly writtenBytes: number;
  /** Whether the buffer had enough new keys that the next buffer should get a Bloom filter. */
  readonly wantsFilter: boolean;
  readonly #buffer: View;
  /** The pages that hold the elements: the buffer's own page, followed by its spill pages. */
  readonly #heaps: readonly View[];
  readonly #part = new View();

  /** Copies the buffer's elements and deletes its pages. The inner page moves back to the buffer's page number. */
  constructor(tree: TreePages, number: PageNumber, page: View) {
    const { tx, id } = tree;
    assert(isBuffer(page), "only a write buffer is detached");
    const buffer = copyOf(page);
    this.#buffer = buffer;
    this.firstPage = innerPageOf(buffer);
    this.count = slotCount(buffer);
    this.writtenBytes = writtenBytes(buffer);
    for (let i = 0; i < this.count; i++) if (isAddedAt(buffer, i)) this.addedCount++;
    // The slot's size stays exact only if a page is read before it is deleted.
    const pages = pagesOfBuffer(buffer);
    const inner = copyOf(readTogether(tree, pages)[0] as View);
    if (this.count >= slotCount(inner)) readTogether(tree, leavesOf(inner));
    this.wantsFilter = this.addedCount >= slotCount(inner);
    this.#heaps = [buffer, ...readTogether(tree, spillPagesOf(buffer)).map(copyOf)];
    for (const each of pages) tx.deletePage(id, each);
    tx.writePage(id, number, inner.buf);
  }

  /** The factor for the next buffer's size limit. It grows with this buffer's share of new keys. */
  get nextScale(): number {
    return 1 + (BONUS_FOR_NEW_KEYS * this.addedCount) / Math.max(1, this.count);
  }

  hashAt(index: number): number {
    return hashAt(this.#buffer, index);
  }

  /** Points `out` at the element at `index`. The elements are in key order. */
  show(index: number, out: NewElement): void {
    const heap = this.#heaps[spillAt(this.#buffer, index)] as View;
    const at = offsetAt(this.#buffer, index);
    const part = this.#part;
    viewKey(heap, at, part);
    out.setKey(part.buf, part.start, part.end);
    viewValue(heap, at, part);
    out.setValue(part.buf, part.start, part.end);
  }
}

function leavesOf(inner: View): PageNumber[] {
  return Array.from({ length: slotCount(inner) }, (_, i) => childPage(inner, i));
}

/** Reads several pages. After a MISS, all remaining pages are loaded together, so the command restarts at most once for them. */
function readTogether({ tx, id }: TreePages, numbers: readonly PageNumber[]): View[] {
  const pages: View[] = [];
  try {
    for (const number of numbers) {
      const page = new View();
      pages.push(page);
      tx.readPage(id, number, page);
    }
  } catch (thrown) {
    if (thrown === MISS) for (const number of numbers.slice(pages.length)) tx.missAlso?.(id, number);
    throw thrown;
  }
  return pages;
}

function copyOf({ buf, start, end }: View): View {
  const copy = new View();
  copy.buf = Buffer.allocUnsafe(end - start);
  copy.end = buf.copy(copy.buf, 0, start, end);
  return copy;
}
