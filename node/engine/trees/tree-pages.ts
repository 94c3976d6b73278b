/**
 * TreePages: a handle on one tree's descriptor and pages, which it reads and writes through a transaction.
 * page-tree.ts adds the B+tree logic.
 */

import { assert, present } from "../../base/assert.ts";
import { readU32, readU48, writeU32, writeU48 } from "../../base/bytes/bytes.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import {
  MAX_LOAD_ENTRIES,
  MISS,
  PageChange,
  type PageNumber,
  type Transaction,
  type TreeId,
  View,
  WALK_PAGES,
} from "../transaction.ts";
import { isBuffer, pagesOfBuffer } from "./buffer-page.ts";
import { appendEntries, childPage, entriesContentBytes } from "./inner-page.ts";
import { appendElements } from "./leaf-page.ts";
import {
  CHUNK_MAX_BYTES,
  capacityFor,
  contentBytes,
  freeBytes,
  garbageBytes,
  HEADER_BYTES,
  HOLE,
  INNER_MAX_BYTES,
  isInner,
  LEAF_MAX_BYTES,
  makeInnerPage,
  makeLeafPage,
  moveSlotsToEnd,
  slotCount,
  slotsStart,
  type TreeKind,
} from "./page.ts";

/** Bytes of a tree's descriptor (docs/formats/keys.md). */
export const DESCRIPTOR_BYTES = 32;
/** The empty separator, which the first child of an inner page has. */
export const NO_SEPARATOR = new View();

/**
 * When a page is rewritten to remove its garbage, it gets an eighth of its content as extra free space.
 * Otherwise the next edit might have to rewrite it again.
 */
const SLACK_SHARE = 8;

/** The exclusive upper bound of page numbers. */
const PAGE_NUMBER_END = 0xffff_ffff;
/** `keepNumbersFree` leaves a command this many free page numbers, enough for at least 32 MiB of pages. */
export const FREE_PAGE_NUMBERS = 16_384;

/** Returns the content bytes of all leaves, from the tree descriptor at `buf[at]`. */
export function treeSizeBytes(buf: Buffer, at: number): number {
  return readU48(buf, at + 26);
}

/** The number of elements of the tree whose descriptor lies at `buf[at]`. */
export function treeCount(buf: Buffer, at: number): number {
  return readU48(buf, at + 18);
}

/**
 * Returns an upper bound for the bytes that a byte tree really stores, given its descriptor at `buf[at]`.
 * That can be far less than the string's length, because holes (ranges of zeros) have no pages.
 */
export function storedBytesOfByteTree(buf: Buffer, at: number): number {
  return Math.min(treeSizeBytes(buf, at), treeLastPage(buf, at) * CHUNK_MAX_BYTES);
}

/** The root of the tree whose descriptor lies at `buf[at]`. */
export function treeRoot(buf: Buffer, at: number): PageNumber {
  return readU32(buf, at + 8);
}

/** Returns the last allocated page number, from the tree descriptor at `buf[at]`. */
export function treeLastPage(buf: Buffer, at: number): PageNumber {
  return readU32(buf, at + 12) - 1;
}

/**
 * Whether the tree with the descriptor at `buf[at]` may have write buffers (buffered-tree.ts).
 * Such a tree reserves and reuses page numbers.
 */
export function treeMayHaveBuffers(buf: Buffer, at: number): boolean {
  return buf[at + 16] === 1;
}

/** Returns the pages that a page refers to, from left to right. */
function pagesBelow(page: View): PageNumber[] {
  if (isBuffer(page)) return pagesOfBuffer(page);
  if (!isInner(page)) return [];
  return Array.from({ length: slotCount(page) }, (_, i) => childPage(page, i)).filter((number) => number !== HOLE);
}

/** Reads several pages. After a MISS, all remaining pages are loaded together, so the command restarts at most once for them. */
export function readTogether({ tx, id }: TreePages, numbers: readonly PageNumber[]): View[] {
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

/**
 * Yields the number of each page from `root` down, parents first. At each yield, `page` points at that page's bytes.
 * It reads ahead, and holds no View from one page to the next.
 */
export function* walkFromRoot(
  { tx, id, root }: Pick<TreePages, "tx" | "id" | "root">,
  page: View,
): Generator<PageNumber> {
  const waiting = [root];
  const missNext = () => {
    for (const number of waiting.slice(-WALK_PAGES).reverse()) tx.missAlso?.(id, number);
  };
  let isPrefetched = false;
  let passedCount = 0;
  for (let number = waiting.pop(); number !== undefined; number = waiting.pop()) {
    try {
      tx.readPage(id, number, page);
    } catch (thrown) {
      // The command starts again, so the load grows with the work that it must repeat.
      const pageCount = Math.min(MAX_LOAD_ENTRIES, WALK_PAGES + 4 * passedCount);
      if (thrown === MISS) tx.loads.probeAfterMiss(() => missSubtrees({ tx, id }, waiting, pageCount));
      throw thrown;
    }
    const below = pagesBelow(page);
    waiting.push(...below.reverse());
    if (tx.loads.isPrefetching && (below.length > 0 || !isPrefetched)) {
      isPrefetched = true;
      tx.loads.prefetch(missNext);
    }
    passedCount++;
    yield number;
  }
}

/** Requests the next `pageCount` pages of a walk, and uses up its stack `waiting`. It can descend only through cached pages. */
function missSubtrees({ tx, id }: Pick<TreePages, "tx" | "id">, waiting: PageNumber[], pageCount: number): void {
  const page = new View();
  for (let left = pageCount; left > 0 && waiting.length > 0; left--) {
    const number = waiting.pop() as PageNumber;
    if (tx.missAlso?.(id, number) !== false) continue;
    tx.readPage(id, number, page);
    waiting.push(...pagesBelow(page).reverse());
  }
}

export class TreePages {
  readonly kind: TreeKind;
  /** The number of elements, or of bytes in a byte tree. */
  count = 0;
  /** The total `contentBytes` of all leaves, which is roughly the size of the elements. */
  sizeBytes = 0;
  id: TreeId = 0;
  /** The number of levels of inner pages. It is 0 if the root is a leaf. */
  height = 0;
  root: PageNumber = 0;
  mayHaveBuffers = false;
  /** Whether the descriptor must be written back. */
  isChanged = false;
  /**
   * New pages get numbers from `#nextPage` up to this exclusive limit. `keepNumbersFree` can change it.
   * The descriptor does not include the limit, so a caller of that method must store it, and set it again after `open`.
   */
  pageLimit: PageNumber = PAGE_NUMBER_END;

  #tx: Transaction | undefined;
  #nextPage: PageNumber = 1;
  /** The page last read at each level; 0 is the leaf. */
  protected readonly views: View[] = [];
  readonly #numbers: PageNumber[] = [];

  readonly #change = new PageChange();

  /** A reusable View for building a new page before it is written. */
  protected readonly fresh = new View();

  constructor(kind: TreeKind) {
    this.kind = kind;
  }

  /** Makes a new, empty tree in the transaction. */
  create(tx: Transaction): void {
    this.#tx = tx;
    this.id = tx.newTreeId();
    this.count = 0;
    this.sizeBytes = 0;
    this.height = 0;
    this.mayHaveBuffers = false;
    this.#nextPage = 1;
    this.pageLimit = PAGE_NUMBER_END;
    this.makeEmptyRoot();
  }

  /** Opens the tree whose descriptor lies at `buf[at]`. */
  open(tx: Transaction, buf: Buffer, at: number): void {
    this.#tx = tx;
    assert(buf[at + 7] === this.kind, "a descriptor is opened by a tree of its kind");
    this.id = readU48(buf, at);
    this.height = buf[at + 6] as number;
    this.root = readU32(buf, at + 8);
    this.#nextPage = readU32(buf, at + 12);
    this.pageLimit = PAGE_NUMBER_END;
    this.mayHaveBuffers = treeMayHaveBuffers(buf, at);
    this.count = treeCount(buf, at);
    this.sizeBytes = treeSizeBytes(buf, at);
    this.isChanged = false;
  }

  /** Writes the descriptor, DESCRIPTOR_BYTES long, at `buf[at]`. */
  writeDescriptor(buf: Buffer, at: number): void {
    writeU48(buf, at, this.id);
    buf[at + 6] = this.height;
    buf[at + 7] = this.kind;
    writeU32(buf, at + 8, this.root);
    writeU32(buf, at + 12, this.#nextPage);
    buf[at + 16] = Number(this.mayHaveBuffers);
    buf[at + 17] = 0;
    writeU48(buf, at + 18, this.count);
    buf[at + 24] = 0;
    buf[at + 25] = 0;
    writeU48(buf, at + 26, this.sizeBytes);
  }

  /** Gives all pages to the garbage collector. The handle must be opened again before it is used. */
  discard(): void {
    this.tx.discardTree(this.id);
    this.#tx = undefined;
  }

  /** Copies this tree page by page into a new tree, and leaves `target` open on the copy. It takes O(pages). */
  *copyTo(target: TreePages): Steps {
    target.create(this.tx);
    target.#nextPage = this.#nextPage;
    target.height = this.height;
    target.root = this.root;
    target.mayHaveBuffers = this.mayHaveBuffers;
    target.count = this.count;
    target.sizeBytes = this.sizeBytes;
    if (this.root !== 1) this.tx.deletePage(target.id, 1);
    const page = this.fresh;
    for (const number of walkFromRoot(this, page)) {
      this.tx.writePage(target.id, number, Buffer.from(page.buf.subarray(page.start, page.end)));
      if (isPauseDue(page.end - page.start)) yield;
    }
  }

  /**
   * Keeps a tree from running out of page numbers if it constantly adds and deletes pages, as a capped stream does.
   * When fewer than FREE_PAGE_NUMBERS are left, allocation continues in the longest range of numbers that no page uses.
   * Finding that range reads all inner pages, but happens only about once per 2^32 new pages.
   */
  keepNumbersFree(): void {
    if (this.pageLimit - this.#nextPage >= FREE_PAGE_NUMBERS) return;
    const used = [PAGE_NUMBER_END];
    this.#listSubtree(this.root, this.height, used);
    let first = 1;
    for (const number of Uint32Array.from(used).sort()) {
      if (number - first > this.pageLimit - this.#nextPage) {
        this.#nextPage = first;
        this.pageLimit = number;
        this.isChanged = true;
      }
      first = number + 1;
    }
  }

  /** The transaction that the tree is open in. */
  get tx(): Transaction {
    return present(this.#tx, "an opened tree's transaction");
  }

  // ---- pages

  /** Reads a page into the View of its level. */
  protected read(number: PageNumber, level: number): View {
    let view = this.views[level];
    if (view === undefined) {
      view = new View();
      this.views[level] = view;
    }
    this.#numbers[level] = number;
    this.tx.readPage(this.id, number, view);
    assert(isInner(view) === level > 0, "pages with children are those above level 0");
    return view;
  }

  /** The number of the page read last at `level`. */
  protected numberOf(level: number): PageNumber {
    return this.#numbers[level] as PageNumber;
  }

  /** Sets the prefetch hint for the next leaf: its first access will be `bytesBeforeEnd` before its end. */
  protected expectAccess(bytesBeforeEnd: number): void {
    const leaf = this.views[0];
    if (leaf !== undefined) leaf.accessBeforeEnd = bytesBeforeEnd;
  }

  /**
   * Makes a page's header, slots and free space editable, and ensures `needBytes` of free space.
   * The caller must not change the existing heap.
   */
  protected edit(number: PageNumber, page: View, needBytes: number): void {
    const oldLength = page.end - page.start;
    const change = this.#change;
    change.capacity = oldLength;
    const isLacking = freeBytes(page) < needBytes;
    if (isLacking && garbageBytes(page) > 0) {
      this.rewrite(number, page, needBytes + contentBytes(page) / SLACK_SHARE);
      change.capacity = 0;
    } else if (isLacking) {
      const limit = isInner(page) ? INNER_MAX_BYTES : LEAF_MAX_BYTES;
      change.capacity = capacityFor(HEADER_BYTES + contentBytes(page) + needBytes, limit);
    }
    change.from = slotsStart(page);
    change.to = page.end - page.start;
    this.#editAs(number, page);
    if (change.capacity > oldLength) moveSlotsToEnd(page, oldLength);
  }

  /** Makes the header and the bytes [from, to) of the page in `page` editable. */
  protected editBytes(number: PageNumber, page: View, from: number, to: number): void {
    const change = this.#change;
    change.capacity = 0;
    change.from = from;
    change.to = to;
    this.#editAs(number, page);
  }

  #editAs(number: PageNumber, page: View): void {
    const edited = this.tx.editPage(this.id, number, this.#change);
    page.buf = edited.buf;
    page.start = edited.start;
    page.end = edited.end;
  }

  /** Rewrites the page without garbage, into a buffer with `needBytes` of free space. */
  protected rewrite(number: PageNumber, page: View, needBytes: number): void {
    const fresh = this.fresh;
    this.packPage(fresh, page, 0, slotCount(page), Math.ceil(needBytes));
    this.writePage(number, fresh);
    page.buf = fresh.buf;
    page.start = fresh.start;
    page.end = fresh.end;
  }

  protected writePage(number: PageNumber, page: View): void {
    this.tx.writePage(this.id, number, page.buf);
  }

  protected newPageNumber(): PageNumber {
    assert(this.#nextPage < this.pageLimit, "a tree has page numbers left");
    return this.#nextPage++;
  }

  /**
   * Reserves `count` consecutive page numbers, and returns the first.
   * Returns undefined once half of all numbers are used, because splits need the rest.
   */
  protected reservePageNumbers(count: number): PageNumber | undefined {
    if (this.#nextPage > PAGE_NUMBER_END / 2) return undefined;
    this.#nextPage += count;
    return this.#nextPage - count;
  }

  /** Points `fresh` at a new page with the slots [from, to) of `source`. */
  protected packPage(fresh: View, source: View, from: number, to: number, needBytes: number): void {
    if (isInner(source)) {
      const content = entriesContentBytes(source, from, to) + needBytes;
      makeInnerPage(fresh, this.kind, capacityFor(HEADER_BYTES + content, INNER_MAX_BYTES));
      appendEntries(fresh, source, { from, to, firstSeparator: NO_SEPARATOR });
      return;
    }
    const length = HEADER_BYTES + contentBytes(source) + needBytes;
    makeLeafPage(fresh, this.kind, capacityFor(length, LEAF_MAX_BYTES));
    appendElements(fresh, source, from, to);
  }

  protected makeEmptyRoot(): void {
    this.root = this.newPageNumber();
    makeLeafPage(this.fresh, this.kind, HEADER_BYTES);
    this.writePage(this.root, this.fresh);
    this.isChanged = true;
  }

  #listSubtree(number: PageNumber, level: number, numbers: PageNumber[]): void {
    numbers.push(number);
    if (level === 0) return;
    const page = this.read(number, level);
    for (let i = 0; i < slotCount(page); i++) this.#listSubtree(childPage(page, i), level - 1, numbers);
  }
}
