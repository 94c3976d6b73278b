/**
 * Gives a command access to the stored bytes of one Bloom filter, whether they are inline or in a byte tree.
 *
 * Invariant: in the tree, every stored chunk and every hole (unstored zeros) begins at a multiple of PAGE_BYTES.
 * A block of the filter therefore never spans two chunks, and can be read and changed in place.
 */

import { assert } from "../../base/assert.ts";
import { RECORD_BLOOM } from "../../engine/format/record-format.ts";
import { type Transaction, View } from "../../engine/transaction.ts";
import { ByteTree } from "../../engine/trees/byte-tree.ts";
import { DESCRIPTOR_BYTES } from "../../engine/trees/tree-pages.ts";
import { type LiveRecord, TREE_FORM } from "../record.ts";
import { Scratch } from "../scratch.ts";
import { PAGE_BYTES } from "./chain.ts";

/** The size limit for an inline filter. It is much lower than for strings, because adding an item copies the whole inline filter. */
const INLINE_MAX_BYTES = 1024;

const scratch = new Scratch();

export class FilterBytes {
  /** The bytes that the last `read` or `edit` located. They are valid until the next call. */
  readonly found = new View();
  readonly #tree = new ByteTree();
  readonly #inline = new View();
  #isTree = false;
  /** Whether `#inline` is a copy that may be changed. */
  #isCopy = false;

  open(tx: Transaction, record: LiveRecord): void {
    this.#isTree = record.isTree;
    this.#isCopy = false;
    if (record.isTree) this.#tree.open(tx, record.buf, record.payloadStart);
    else this.#setInline(record.buf, record.payloadStart, record.payloadEnd);
  }

  /** Begins a new value with these bytes. */
  create(header: Buffer): void {
    this.#isTree = false;
    this.#isCopy = false;
    this.#setInline(header, 0, header.length);
  }

  /**
   * Points `found` at the bytes from `offset` to the end of their page.
   * Returns false if that page was never written, and so is all zeros. For `isNext`, see `ByteTree.readAt`.
   */
  read(offset: number, isNext = false): boolean {
    if (this.#isTree) return this.#tree.readAt(offset, this.found, isNext);
    const { found } = this;
    found.buf = this.#inline.buf;
    found.start = this.#inline.start + offset;
    found.end = this.#inline.end;
    return true;
  }

  /** Points `found` at writable bytes from `offset` on. All `sizeBytes` must be within one page. */
  edit(offset: number, sizeBytes: number): void {
    if (this.#isTree) this.#tree.editAt(offset, sizeBytes, this.found);
    else {
      if (!this.#isCopy) this.#copyInline(this.#inline.end - this.#inline.start);
      this.read(offset);
    }
    assert(this.found.end - this.found.start >= sizeBytes, "a block lies in one page");
  }

  /** After a MISS, prefetches the page that holds the byte at `offset`. */
  missAlso(offset: number): void {
    if (this.#isTree) this.#tree.missAlso(offset, offset + 1);
  }

  /** Appends zeros up to a length of `sizeBytes`. Whole pages of zeros are stored as a hole. */
  grow(tx: Transaction, sizeBytes: number): void {
    if (!this.#isTree && sizeBytes <= INLINE_MAX_BYTES) {
      this.#copyInline(sizeBytes);
      return;
    }
    const tree = this.#tree;
    if (!this.#isTree) {
      tree.create(tx);
      tree.append(this.#inline.buf, this.#inline.start, this.#inline.end);
      this.#isTree = true;
    }
    // First fill the current page, then add the whole pages, and then the rest.
    // The whole pages thus become one page-aligned hole, a range of zeros that is not stored.
    tree.extend(Math.min(sizeBytes, Math.ceil(tree.count / PAGE_BYTES) * PAGE_BYTES));
    tree.extend(sizeBytes - (sizeBytes % PAGE_BYTES));
    tree.extend(sizeBytes);
  }

  /** Writes the record even if only pages changed, because WATCH and keyspace events detect only changes of the record. */
  store(tx: Transaction, record: LiveRecord): void {
    if (this.#isTree) {
      const start = scratch.take(DESCRIPTOR_BYTES);
      this.#tree.writeDescriptor(scratch.buf, start);
      record.write(tx, RECORD_BLOOM | TREE_FORM, scratch.buf, start, start + DESCRIPTOR_BYTES);
      return;
    }
    record.write(tx, RECORD_BLOOM, this.#inline.buf, this.#inline.start, this.#inline.end);
    this.#isCopy = false;
  }

  #copyInline(sizeBytes: number): void {
    const { buf, start, end } = this.#inline;
    const at = scratch.take(sizeBytes);
    buf.copy(scratch.buf, at, start, end);
    if (sizeBytes > end - start) scratch.buf.fill(0, at + end - start, at + sizeBytes);
    this.#setInline(scratch.buf, at, at + sizeBytes);
    this.#isCopy = true;
  }

  #setInline(buf: Buffer, start: number, end: number): void {
    this.#inline.buf = buf;
    this.#inline.start = start;
    this.#inline.end = end;
  }
}
