/**
 * When an inner page gets a write buffer, and how the buffer is made and taken away. The numbers are constants of
 * WRITE_BUFFER_LEVEL, because every replica must make the same pages.
 */

import { MISS, type PageNumber, View } from "../transaction.ts";
import {
  addToFilter,
  hashAt,
  innerPageOf,
  isAddedAt,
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

/** A buffer pays only over many leaves of small elements. A page keeps one longer than it would get one. */
const TO_GET = { leafCount: 16, elementsPerLeaf: 8 };
const TO_KEEP = { leafCount: 12, elementsPerLeaf: 6 };
/** A buffer takes so many average elements for each leaf, and at most this share of the leaves' size. */
const LIMIT = { elementsPerLeaf: 10, share: 0.4 };
/** New keys waste no space in a buffer. After a buffer that had only those, the limit is higher by this share. */
const BONUS_FOR_NEW_KEYS = 0.5;
/** Deletions end a buffer that has come to more than this share of its leaves. */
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
  /** The share of the usual limit. */
  readonly scale: number;
}

export function attachBuffer(tree: TreePages, inner: View, { number, firstPage, hasFilter, scale }: NewBuffer): void {
  const { tx, id } = tree;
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
  /** Whether so many keys were new that the next buffer should have a filter. */
  readonly wantsFilter: boolean;
  readonly #buffer: View;
  /** The buffer, and then its spills. */
  readonly #heaps: readonly View[];
  readonly #part = new View();

  /** Deletes the buffer's pages, and gives its number back to the inner page. */
  constructor(tree: TreePages, number: PageNumber, page: View) {
    const { tx, id } = tree;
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

  /** Of the next buffer's limit. */
  get nextScale(): number {
    return 1 + (BONUS_FOR_NEW_KEYS * this.addedCount) / Math.max(1, this.count);
  }

  hashAt(index: number): number {
    return hashAt(this.#buffer, index);
  }

  /** Elements ascend by their keys. */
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

/** The command starts again at most once for all of these pages. */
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
