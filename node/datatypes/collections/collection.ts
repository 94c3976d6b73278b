/**
 * The base class of lists, hashes, sets and sorted sets. A command opens a key, reads and changes its elements, and stores it
 * with `close`. The elements are either inline in the record, or in trees.
 *
 * Invariants
 * 1. One object serves one key of one command at a time and is reused; nothing is stored before `close`.
 * 2. A value without elements does not exist.
 * 3. The form depends only on the stored value, the command and its feature level (inline-limits.ts).
 */

import type { Argv } from "../../base/argv.ts";
import { assert } from "../../base/assert.ts";
import { RECORD_LIST, RECORD_ZSET, type RecordType } from "../../engine/format/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { deletePages } from "../../engine/trees/page-walk.ts";
import { DESCRIPTOR_BYTES, treeCount, treeSizeBytes } from "../../engine/trees/tree-pages.ts";
import { hasReplayRule } from "../../meta/replay-rules.ts";
import { LiveRecord, TREE_FORM } from "../record.ts";
import { Scratch } from "../scratch.ts";
import type { InlineEntries } from "./inline-entries.ts";
import { KEYED_FOLD_LIMITS, LIST_FOLD_LIMITS, LONG_INLINE_BYTES } from "./inline-limits.ts";

const NO_BYTES = Buffer.alloc(0);
/** Memory for tree descriptors, which must stay unchanged after they are passed to the transaction. */
const scratch = new Scratch();

export abstract class Collection {
  readonly record: LiveRecord = new LiveRecord();
  /** Whether the elements are in trees. */
  isTree = false;
  protected isChanged = false;
  protected mayBuffer = false;
  readonly #type: RecordType;
  readonly #inline: InlineEntries;
  #tx: Transaction | undefined;
  #mayFold = false;

  constructor(type: RecordType, inline: InlineEntries) {
    this.#type = type;
    this.#inline = inline;
  }

  get tx(): Transaction {
    assert(this.#tx !== undefined, "a collection is opened before it is used");
    return this.#tx;
  }

  /** Opens the key in argument `index`. Returns false if it has another type, and the caller should then reply WRONGTYPE. */
  open(tx: Transaction, argv: Argv, index: number): boolean {
    this.record.findArgument(tx, argv, index);
    return this.#begin(tx);
  }

  /** Opens the key in argument `index` as an empty collection. `closeReplacing` then discards the old value, whatever its type. */
  openEmpty(tx: Transaction, argv: Argv, index: number): void {
    this.record.findArgument(tx, argv, index);
    this.record.expireAtMs = 0;
    this.reset(tx);
    this.isTree = false;
    this.#inline.clear();
  }

  /** Sets the feature level that decides how large the collection may grow inline. Call it after opening, which resets it to 1. */
  useLevel(level: number): void {
    this.#inline.level = level;
  }

  /**
   * Lets `close` convert ("fold") a small tree back to the inline form. Call it after `useLevel`.
   *
   * A hash with field expiries is never converted. A standby's promotion can shift those expiries in batches, and remembers its
   * progress as a position in the tree. A conversion would invalidate that position, and some fields would be shifted twice.
   */
  allowFolding(): void {
    this.#mayFold =
      this.isTree && this.record.firstFieldExpiryMs === 0 && hasReplayRule(this.#inline.level, "longInlineCollections");
  }

  /** Lets writes create write buffers in the tree (engine/trees/buffered-tree.ts). Call it after `open`. */
  allowBuffers(): void {
    this.mayBuffer = true;
  }

  /** Whether the collection currently has any elements. */
  exists(): boolean {
    return this.count() > 0;
  }

  /** Returns the approximate size of all elements in the stored record, without unsaved changes. */
  sizeBytes(): number {
    const { record } = this;
    return record.isTree ? treeSizeBytes(record.buf, record.payloadStart) : record.payloadSize;
  }

  /** Number of elements. */
  abstract count(): number;
  /** Opens the trees whose descriptors begin at `buf[start]`. */
  protected abstract attachTrees(buf: Buffer, start: number): void;
  /** Writes the trees' descriptors, one behind the other, at `buf[start]`. */
  protected abstract describeTrees(buf: Buffer, start: number): void;
  /** Appends the trees' elements to the empty inline form, as far as they fit. */
  protected abstract copyToInline(): void;

  /**
   * Stores the changes. Deletes the key if the collection has become empty.
   * @throws MISS if converting a small tree back to the inline form needs a page that is not cached.
   */
  close(): void {
    if (!this.isChanged) return;
    this.isChanged = false;
    if (this.count() === 0) this.record.delete(this.tx);
    else if (this.isTree) this.#closeTrees();
    else this.#writeInline();
  }

  /** Replaces the key's old value with the elements added since `openEmpty`. Deletes the key if none were added. */
  closeReplacing(): void {
    if (this.count() === 0) this.record.delete(this.tx);
    else {
      this.record.discardTrees(this.tx);
      this.close();
    }
  }

  /** Deletes the value with all its elements. */
  delete(): void {
    this.record.delete(this.tx);
    this.isTree = false;
    this.isChanged = false;
    this.#inline.clear();
  }

  /** Forgets the settings of the previous command. */
  protected reset(tx: Transaction): void {
    this.#tx = tx;
    this.#inline.lender = tx;
    this.#inline.level = 1;
    this.#mayFold = false;
    this.mayBuffer = false;
    this.isChanged = false;
  }

  #writeInline(): void {
    const inline = this.#inline;
    this.record.write(this.tx, this.#type, inline.buf, inline.finish(), inline.end);
  }

  #closeTrees(): void {
    const sizeBytes = this.#type === RECORD_ZSET ? 2 * DESCRIPTOR_BYTES : DESCRIPTOR_BYTES;
    const start = scratch.take(sizeBytes);
    const { buf } = scratch;
    this.describeTrees(buf, start);
    if (this.#mayFold && this.#isFoldable(buf, start)) this.#fold(buf, start, start + sizeBytes);
    else this.record.write(this.tx, this.#type | TREE_FORM, buf, start, start + sizeBytes);
  }

  /**
   * Whether the tree is now small enough to be converted back to the inline form.
   * `buf[at]` holds the tree's descriptor after the change. The record still holds the descriptor from before it.
   */
  #isFoldable(buf: Buffer, at: number): boolean {
    const limits = this.#type === RECORD_LIST ? LIST_FOLD_LIMITS : KEYED_FOLD_LIMITS;
    const count = treeCount(buf, at);
    if (count > limits.count || treeSizeBytes(buf, at) > limits.sizeBytes) return false;
    // Keep the tree form if the collection became small only because one large element was removed.
    // Otherwise a queue that holds one large job at a time would switch between tree and inline form on every push and pop.
    return this.sizeBytes() <= LONG_INLINE_BYTES || treeCount(this.record.buf, this.record.payloadStart) > count + 1;
  }

  /** Copies the elements into the inline form, and deletes the trees. Their descriptors are in `buf[start, end)`. */
  #fold(buf: Buffer, start: number, end: number): void {
    this.#inline.clear();
    this.copyToInline();
    assert(this.#inline.count === treeCount(buf, start), "a tree that folds fits into its record");
    for (let at = start; at < end; at += DESCRIPTOR_BYTES) deletePages(this.tx, buf, at);
    this.isTree = false;
    this.#writeInline();
  }

  #begin(tx: Transaction): boolean {
    const { record } = this;
    this.reset(tx);
    this.isTree = record.isTree;
    if (!record.exists) {
      this.#inline.clear();
      return true;
    }
    if (record.type !== this.#type) return false;
    if (record.isTree) this.attachTrees(record.buf, record.payloadStart);
    else this.#inline.attach(record.buf, record.payloadStart, record.payloadEnd);
    return true;
  }
}

/** A reusable reference to the bytes `buf[start, end)`, such as a collection's current element. */
export class ByteRange {
  buf: Buffer = NO_BYTES;
  start = 0;
  end = 0;

  set(buf: Buffer, start: number, end: number): void {
    this.buf = buf;
    this.start = start;
    this.end = end;
  }
}
