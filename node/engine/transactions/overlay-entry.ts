/**
 * One record or page in a transaction's overlay.
 * It holds either a value that was read from the database, or an uncommitted write.
 * The objects are reused across transactions, so that GET and SET allocate nothing.
 */

import type { Keyspace } from "../../meta/tables/databases.ts";
import { FLAG_PAGE, hashPage, PAGE_KEY_BYTES, writePageKey } from "../cache/cache-entry.ts";
import type { Ref } from "../cache/slab.ts";
import { hasAnyExpiry, hasRecordExpiry, recordDueMs, recordEndMs, recordType } from "../format/record-format.ts";
import type { StoredValue } from "../long-records/point-reads.ts";
import type { PageNumber, TreeId, View } from "../transaction.ts";

/** The entry has no effect: its tree was discarded, or it was created and then deleted. */
export const OVERLAY_VOID = 0;
/** The entry holds an unchanged value from the database. It is cached when the transaction ends. */
export const OVERLAY_LOADED = 1;
export const OVERLAY_WRITTEN = 2;
export const OVERLAY_DELETED = 3;
/**
 * The entry only describes the record's previous state, such as `existed`, and holds no value.
 * A write or deletion starts in this state. Deleting a record that does not exist leaves the entry in it.
 */
export const OVERLAY_KNOWN = 4;

const EMPTY = Buffer.alloc(0);
/** The `bodyLimit` of a borrowed value, which must not be edited in place. */
const LENT = -1;

export class OverlayEntry {
  state: number = OVERLAY_VOID;
  /** FLAG_PAGE if the entry is a page, and 0 if it is a record. */
  pageFlag = 0;
  /** The key's hash. For a record, it includes the salt of the key space (keyspace-salt.ts). */
  hash = 0;
  /** For a record: its key space, and the database in which it was last changed. */
  keyspace: Keyspace = 0;
  database = 0;
  tree: TreeId = 0;
  page: PageNumber = 0;
  keyBuf: Buffer = EMPTY;
  keyStart = 0;
  keyEnd = 0;
  /** The matching cache entry, which may be marked absent. It is 0 if nothing is cached. */
  ref: Ref = 0;
  /** Whether the record or page existed before the transaction. `oldBytes` is the size that its key and value had then. */
  existed = false;
  oldBytes = 0;
  /** Whether the stored record was not read. It then counts as new, but may exist (counts/approximation.ts). */
  isBlind = false;
  /** For a record: whether it had an expiry before the transaction. */
  hadExpiry = false;
  /** The due time of the record's stored value, or 0 if it has none or was changed since. A running flush counts as stored. */
  storedDueMs = 0;
  /** The record's type and expiry before the transaction, as the ordered index lists them. Valid only if `existed` is set. */
  oldType = 0;
  oldEndMs = 0;
  /** The result of the read, if this transaction read the record from the database. */
  stored: StoredValue | undefined;
  /** The value is `head` and then `body[bodyStart, bodyEnd)`. */
  head: Buffer = EMPTY;
  body: Buffer = EMPTY;
  bodyStart = 0;
  bodyEnd = 0;
  /** How far `growTo` may move `bodyEnd`. */
  bodyLimit = 0;
  /** Whether this is a page that is being edited directly in the cache's memory, rather than in a copy. */
  isInPlace = false;
  /**
   * The original bytes of a page that was edited in place: its header and the range [undoFrom,
   * undoTo), at their offsets in the page.
   * `undoLength` is the page's original length. The bytes are kept even if the value is later replaced.
   */
  undo: Buffer | undefined;
  undoLength = 0;
  undoFrom = 0;
  undoTo = 0;
  /** Whether the cache entry was dirty before the in-place edit. */
  wasDirty = false;
  #ownKey: Buffer | undefined;

  startRecord(hash: number, buf: Buffer, start: number, end: number): void {
    this.pageFlag = 0;
    this.hadExpiry = false;
    this.storedDueMs = 0;
    this.hash = hash;
    this.keyBuf = buf;
    this.keyStart = start;
    this.keyEnd = end;
  }

  startPage(tree: TreeId, page: PageNumber): void {
    this.#ownKey ??= Buffer.alloc(PAGE_KEY_BYTES);
    // The pooled entry often has this key already, because pipelined commands tend to change the same pages in the same order.
    if (tree !== this.tree || page !== this.page) writePageKey(this.#ownKey, tree, page);
    this.pageFlag = FLAG_PAGE;
    this.storedDueMs = 0;
    this.hash = hashPage(tree, page);
    this.tree = tree;
    this.page = page;
    this.keyBuf = this.#ownKey;
    this.keyStart = 0;
    this.keyEnd = PAGE_KEY_BYTES;
  }

  /** Records the state before the transaction. `ref` is the cache entry, or 0 if there is none. */
  setPrevious(ref: Ref, existed: boolean, oldBytes: number): void {
    this.ref = ref;
    this.existed = existed;
    this.isBlind = false;
    this.oldBytes = oldBytes;
  }

  /**
   * Records the type and expiries of the record's previous value, which is at `buf[start]`.
   * `isStored` says whether that value is in the database or in a running flush.
   */
  setPreviousExpiry(buf: Buffer, start: number, isStored: boolean): void {
    this.hadExpiry = hasRecordExpiry(buf, start);
    this.storedDueMs = isStored ? recordDueMs(buf, start) : 0;
    this.oldType = recordType(buf, start);
    this.oldEndMs = hasAnyExpiry(buf, start) ? recordEndMs(buf, start) : 0;
  }

  setValue(head: Buffer, body: Buffer, bodyStart: number, bodyEnd: number): void {
    this.head = head;
    this.body = body;
    this.bodyStart = bodyStart;
    this.bodyEnd = bodyEnd;
    this.bodyLimit = body.length;
    this.isInPlace = false;
  }

  /** Sets the value to `buf[start, end)` in the cache's own memory. It may grow up to `limit`. */
  setInPlace(buf: Buffer, start: number, end: number, limit: number): void {
    this.setValue(EMPTY, buf, start, end);
    this.bodyLimit = limit;
    this.isInPlace = true;
  }

  setWhole(bytes: Buffer): void {
    this.setValue(EMPTY, bytes, 0, bytes.length);
  }

  /** Marks the value as borrowed, so that an edit copies it first. */
  markLent(): void {
    this.bodyLimit = LENT;
  }

  /** Extends a page with zeros to at least `length` bytes. Returns false if its memory is too small or borrowed. */
  growTo(length: number): boolean {
    if (this.bodyLimit === LENT) return false;
    const end = this.bodyStart + length;
    if (end <= this.bodyEnd) return true;
    if (end > this.bodyLimit) return false;
    this.body.fill(0, this.bodyEnd, end);
    this.bodyEnd = end;
    return true;
  }

  get keyRange(): { readonly buf: Buffer; readonly start: number; readonly end: number } {
    return { buf: this.keyBuf, start: this.keyStart, end: this.keyEnd };
  }

  /** Whether the record or page exists in the transaction's current state. */
  get isPresent(): boolean {
    if (this.state === OVERLAY_LOADED || this.state === OVERLAY_KNOWN) return this.existed;
    return this.state === OVERLAY_WRITTEN;
  }

  /** For a written record: whether its new value has an expiry. */
  get hasExpiry(): boolean {
    return this.head.length > 0 ? hasRecordExpiry(this.head, 0) : hasRecordExpiry(this.body, this.bodyStart);
  }

  /** For a written record: the earliest expiry of the key or any of its fields, or 0 if there is none. */
  get dueMs(): number {
    return this.head.length > 0 ? recordDueMs(this.head, 0) : recordDueMs(this.body, this.bodyStart);
  }

  /** For a written record: the type of its new value. */
  get type(): number {
    return this.head.length > 0 ? recordType(this.head, 0) : recordType(this.body, this.bodyStart);
  }

  /** For a written record: the time at which the key disappears, because it or its last field expires. 0 means never. */
  get endMs(): number {
    return this.head.length > 0 ? recordEndMs(this.head, 0) : recordEndMs(this.body, this.bodyStart);
  }

  /** The entry's effect on the number of records: -1, 0 or 1. */
  get countDelta(): number {
    return this.pageFlag === 0 ? Number(this.isPresent) - Number(this.existed) : 0;
  }

  /** The entry's effect on the number of records with an expiry: -1, 0 or 1. */
  get expiringDelta(): number {
    if (this.pageFlag !== 0) return 0;
    if (this.state === OVERLAY_WRITTEN) return (this.hasExpiry ? 1 : 0) - (this.hadExpiry ? 1 : 0);
    return this.state === OVERLAY_DELETED && this.hadExpiry ? -1 : 0;
  }

  /** Points `out` at the entry's value. If the value is still split into `head` and `body`, it first copies them into one buffer. */
  view(out: View): void {
    if (this.head.length > 0) {
      this.setWhole(Buffer.concat([this.head, this.body.subarray(this.bodyStart, this.bodyEnd)]));
    }
    out.buf = this.body;
    out.start = this.bodyStart;
    out.end = this.bodyEnd;
  }

  /** Points `out` at the value and returns true, or returns false if the record or page does not exist. */
  viewPresent(out: View): boolean {
    if (!this.isPresent) return false;
    this.view(out);
    return true;
  }

  /** Resets the entry for reuse, and drops its references to other objects' buffers. */
  clear(): void {
    this.state = OVERLAY_VOID;
    this.ref = 0;
    this.keyBuf = EMPTY;
    this.head = EMPTY;
    this.body = EMPTY;
    this.undo = undefined;
    this.stored = undefined;
  }
}
