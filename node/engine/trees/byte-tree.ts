/**
 * ByteTree: a long string, stored in chunks of up to CHUNK_MAX_BYTES (tree kind 3). `count` is its length in bytes.
 * Reading or overwriting a range touches only that range's chunks, and appending touches only the last chunk.
 * See page-tree.ts for the rules.
 * If `extend` adds more than a chunk, it creates a hole: a range of zeros that has no pages until it is written to.
 *
 *   tree.append(buf, start, end); tree.overwrite(offset, buf, start, end); tree.extend(length); tree.truncate(length)
 *   tree.visit(from, to, (buf, start, end) => …); tree.readAt(position, view); tree.editAt(position, size, view)
 */

import { assert } from "../../base/assert.ts";
import { MISS, type PageNumber, View } from "../transaction.ts";
import { type BytePlace, childCount, childHolding, childPage, countBefore, enterByteChild } from "./inner-page.ts";
import {
  BYTES,
  CHUNK_MAX_BYTES,
  capacityFor,
  HEADER_BYTES,
  HOLE,
  heapEnd,
  LEAF_MAX_BYTES,
  makeLeafPage,
  setHeapEnd,
  slotCount,
} from "./page.ts";
import { PageTree } from "./page-tree.ts";

const ZEROS = Buffer.alloc(CHUNK_MAX_BYTES);
const IN_HOLE = -1;

export class ByteTree extends PageTree {
  /** The bytes that are being appended. */
  #source: Buffer = ZEROS;
  #sourceStart = 0;
  #sourceEnd = 0;
  /**
   * While `extend` appends a hole (zeros without pages), this is the hole's length.
   * It is 0 while bytes from `#source` are appended.
   */
  #holeBytes = 0;
  /** The chunk that `#find` found last. */
  #leafNumber: PageNumber = 0;
  #leaf = new View();
  readonly #place: BytePlace = { offset: 0, sizeBytes: 0 };
  /** The byte range of the last level-1 page that `#find` read. A following `readAt` within this range skips the descent. */
  readonly #parent = { start: 0, sizeBytes: 0 };

  constructor() {
    super(BYTES);
  }

  /** Appends `buf[start, end)` to the string. */
  append(buf: Buffer, start: number, end: number): void {
    for (let from = start; from < end;) from = this.#appendSome(buf, from, end);
    // Drop the reference to the input, which may be huge. This object outlives the command.
    this.#source = ZEROS;
  }

  /** Pads the string with zeros to `length` bytes. A longer string is unchanged. */
  extend(length: number): void {
    if (length - this.count > CHUNK_MAX_BYTES) {
      // Pad the last chunk with zeros until it is full, and append the remaining zeros as a hole.
      // An empty string gets a full chunk too, because a tree must not begin with a hole.
      this.#appendSome(ZEROS, 0, CHUNK_MAX_BYTES);
      this.#holeBytes = length - this.count;
      this.#appendIn(this.root, this.height);
      this.finish();
    } else if (length > this.count) this.append(ZEROS, 0, length - this.count);
  }

  /** Cuts the string off at `length` bytes; a shorter one stays as it is. */
  truncate(length: number): void {
    if (length < this.count) this.removeRange(length, this.count);
  }

  /** Writes `buf[start, end)` at `offset`, and extends the string if necessary. */
  overwrite(offset: number, buf: Buffer, start: number, end: number): void {
    assert(offset >= 0 && offset <= this.count, "an overwritten part starts within the string or at its end");
    try {
      this.#overwrite(offset, buf, start, end);
    } catch (thrown) {
      if (thrown === MISS) this.tx.loads.probeAfterMiss(() => this.missAlso(offset, offset + end - start));
      throw thrown;
    }
  }

  #overwrite(offset: number, buf: Buffer, start: number, end: number): void {
    let position = offset;
    let from = start;
    while (from < end && position < this.count) {
      const at = this.#goTo(position);
      const page = this.#leaf;
      const size = Math.min(end - from, heapEnd(page) - HEADER_BYTES - at);
      this.editBytes(this.#leafNumber, page, HEADER_BYTES + at, HEADER_BYTES + at + size);
      buf.copy(page.buf, page.start + HEADER_BYTES + at, from, from + size);
      from += size;
      position += size;
    }
    this.append(buf, from, end);
  }

  /** Calls `visit` with the bytes [from, to), in order, in pieces that are valid until the tree is changed. */
  visit(from: number, to: number, visit: (buf: Buffer, start: number, end: number) => void): void {
    assert(from >= 0 && from <= to && to <= this.count, "a part that is read lies within the string");
    if (from >= to) return;
    try {
      this.#visitIn(this.root, this.height, { from, to, visit });
    } catch (thrown) {
      if (thrown === MISS) this.missAlso(from, to);
      throw thrown;
    }
  }

  /**
   * Points `out` at the bytes from `position` to the end of their chunk. In a hole, returns false and leaves `out` unchanged.
   * `isNext` speeds up consecutive reads, by reusing the inner page that the previous call found.
   * Pass it only if the tree's last operation was a `readAt`, and the command has not yielded since.
   */
  readAt(position: number, out: View, isNext = false): boolean {
    const at = this.#find(position, isNext);
    if (at !== IN_HOLE) this.#showLeaf(at, out);
    return at !== IN_HOLE;
  }

  /**
   * Points `out` at the bytes from `position` to the end of their chunk. The caller may change the first `sizeBytes` in place.
   * If `position` is in a hole, a chunk of zeros is created first.
   */
  editAt(position: number, sizeBytes: number, out: View): void {
    const at = this.#goTo(position);
    this.editBytes(this.#leafNumber, this.#leaf, HEADER_BYTES + at, HEADER_BYTES + at + sizeBytes);
    this.#showLeaf(at, out);
  }

  /** After a MISS, adds the pages of the bytes [from, to) to the pending load. */
  missAlso(from: number, to: number): void {
    this.#missAlso(this.root, this.height, from, to);
  }

  protected override removeFromLeaf(number: PageNumber, page: View, from: number, to: number): void {
    this.deltaCount = from - to;
    this.deltaSize = from - to;
    const dataEnd = heapEnd(page) - HEADER_BYTES;
    if (to - from === dataEnd && this.height > 0) return;
    // Copy the remaining bytes into a new page that is sized for them.
    const kept = dataEnd - (to - from);
    const data = page.start + HEADER_BYTES;
    const fresh = this.fresh;
    makeLeafPage(fresh, BYTES, capacityFor(HEADER_BYTES + kept, LEAF_MAX_BYTES));
    page.buf.copy(fresh.buf, HEADER_BYTES, data, data + from);
    page.buf.copy(fresh.buf, HEADER_BYTES + from, data + to, data + dataEnd);
    setHeapEnd(fresh, HEADER_BYTES + kept);
    this.writePage(number, fresh);
  }

  /** Appends as much of `buf[from, end)` as fits in one chunk. Returns the offset of the first byte that was not appended. */
  #appendSome(buf: Buffer, from: number, end: number): number {
    this.#holeBytes = 0;
    this.#source = buf;
    this.#sourceStart = from;
    this.#sourceEnd = end;
    this.#appendIn(this.root, this.height);
    const next = from + this.deltaCount;
    this.finish();
    return next;
  }

  #appendIn(number: PageNumber, level: number): void {
    const page = this.read(number, level);
    this.noteEdges(level, ByteTree.allEdges);
    if (level > 0) {
      const index = slotCount(page) - 1;
      const last = childPage(page, index);
      if (last === HOLE) this.#appendBehind(HOLE, childCount(page, index));
      else this.#appendIn(last, level - 1);
      this.absorb(level, index);
      return;
    }
    const used = heapEnd(page) - HEADER_BYTES;
    if (used === CHUNK_MAX_BYTES) {
      this.#appendBehind(number, used);
      return;
    }
    const size = Math.min(this.#sourceEnd - this.#sourceStart, CHUNK_MAX_BYTES - used);
    this.deltaCount = size;
    this.deltaSize = size;
    this.edit(number, page, size);
    this.#source.copy(page.buf, page.start + heapEnd(page), this.#sourceStart, this.#sourceStart + size);
    setHeapEnd(page, heapEnd(page) + size);
  }

  /**
   * Appends a new chunk or hole after the child `last`, which is a full chunk or a hole.
   * The parent sees this as a split of `last`.
   */
  #appendBehind(last: PageNumber, lastBytes: number): void {
    this.#addChild(last, lastBytes);
    const size = this.#holeBytes || Math.min(this.#sourceEnd - this.#sourceStart, CHUNK_MAX_BYTES);
    this.deltaCount = size;
    this.deltaSize = size;
    if (this.#holeBytes > 0) this.#addChild(HOLE, size);
    else this.#source.copy(this.#addChunk(size), HEADER_BYTES, this.#sourceStart, this.#sourceStart + size);
  }

  #addChild(number: PageNumber, sizeBytes: number): View {
    const part = this.addPart(number);
    part.count = sizeBytes;
    part.sizeBytes = sizeBytes;
    return part.page;
  }

  /** Adds a new chunk of zeros, and returns its page's buffer for the caller to fill. */
  #addChunk(sizeBytes: number): Buffer {
    const number = this.newPageNumber();
    const page = this.#addChild(number, sizeBytes);
    makeLeafPage(page, BYTES, capacityFor(HEADER_BYTES + sizeBytes, LEAF_MAX_BYTES));
    setHeapEnd(page, HEADER_BYTES + sizeBytes);
    this.writePage(number, page);
    return page.buf;
  }

  /** Replaces the part of a hole around byte `position` with a real chunk. `position` is relative to the page. */
  #fillHole(number: PageNumber, level: number, position: number): void {
    const page = this.read(number, level);
    this.noteEdges(level, 0);
    const index = childHolding(page, position);
    const at = position - countBefore(page, index);
    const child = childPage(page, index);
    if (child === HOLE) {
      const holeBytes = childCount(page, index);
      const start = at - (at % CHUNK_MAX_BYTES);
      const end = Math.min(start + CHUNK_MAX_BYTES, holeBytes);
      this.deltaCount = 0;
      this.deltaSize = 0;
      if (start > 0) this.#addChild(HOLE, start);
      this.#addChunk(end - start);
      if (end < holeBytes) this.#addChild(HOLE, holeBytes - end);
    } else this.#fillHole(child, level - 1, at);
    this.absorb(level, index);
  }

  /** Sets `#leaf` to the chunk with byte `position`, and returns the byte's offset in it. In a hole, it first creates that chunk. */
  #goTo(position: number): number {
    const at = this.#find(position);
    if (at !== IN_HOLE) return at;
    this.#fillHole(this.root, this.height, position);
    this.finish();
    // The descriptor must be rewritten although the totals are unchanged, because a page number was allocated.
    this.isChanged = true;
    return this.#find(position);
  }

  /** Sets `#leaf` to the chunk with byte `position`. Returns the byte's offset in that chunk, or IN_HOLE. */
  #find(position: number, isNext = false): number {
    assert(position >= 0 && position < this.count, "a byte that is looked for lies within the string");
    const place = this.#place;
    const parent = this.#parent;
    let number = this.root;
    let level = this.height;
    place.offset = position;
    place.sizeBytes = this.count;
    if (isNext && level > 0 && position >= parent.start && position - parent.start < parent.sizeBytes) {
      place.offset -= parent.start;
      place.sizeBytes = parent.sizeBytes;
      number = enterByteChild(this.views[1] as View, place);
      level = 0;
    }
    for (; level > 0 && number !== HOLE; level--) {
      parent.start = position - place.offset;
      parent.sizeBytes = level === 1 ? place.sizeBytes : 0;
      number = enterByteChild(this.read(number, level), place);
    }
    if (number === HOLE) return IN_HOLE;
    this.#leafNumber = number;
    this.#leaf = this.read(number, 0);
    return place.offset;
  }

  #showLeaf(at: number, out: View): void {
    const leaf = this.#leaf;
    out.buf = leaf.buf;
    out.start = leaf.start + HEADER_BYTES + at;
    out.end = leaf.start + heapEnd(leaf);
  }

  /** Adds the uncached pages of the bytes [from, to) to the pending load. It can descend only through cached pages. */
  #missAlso(number: PageNumber, level: number, from: number, to: number): void {
    if (number === HOLE || this.tx.missAlso?.(this.id, number) !== false || level === 0) return;
    const page = this.read(number, level);
    let position = 0;
    for (let index = 0; index < slotCount(page) && position < to; index++) {
      const end = position + childCount(page, index);
      if (end > from) this.#missAlso(childPage(page, index), level - 1, from - position, to - position);
      position = end;
    }
  }

  #visitIn(number: PageNumber, level: number, range: ByteRange): void {
    if (number === HOLE) {
      for (let left = range.to - range.from; left > 0; left -= ZEROS.length) {
        range.visit(ZEROS, 0, Math.min(left, ZEROS.length));
      }
      return;
    }
    const page = this.read(number, level);
    if (level === 0) {
      const data = page.start + HEADER_BYTES;
      range.visit(page.buf, data + range.from, data + range.to);
      return;
    }
    let position = 0;
    for (let index = 0; index < slotCount(page) && position < range.to; index++) {
      const count = childCount(page, index);
      const from = Math.max(range.from - position, 0);
      const to = Math.min(range.to - position, count);
      if (from < to) this.#visitIn(childPage(page, index), level - 1, { from, to, visit: range.visit });
      position += count;
    }
  }
}

interface ByteRange {
  readonly from: number;
  readonly to: number;
  readonly visit: (buf: Buffer, start: number, end: number) => void;
}
