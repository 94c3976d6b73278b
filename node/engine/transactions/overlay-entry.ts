/**
 * One record or page in a transaction's overlay: what a command read from the database, or what it means to write.
 * Entries are pooled: a transaction reuses them, so that GET and SET make no garbage.
 */

import type { Keyspace } from "../../meta/tables/databases.ts";
import { FLAG_PAGE, hashPage, PAGE_KEY_BYTES, writePageKey } from "../cache/cache-entry.ts";
import type { Ref } from "../cache/slab.ts";
import { hasAnyExpiry, hasRecordExpiry, recordDueMs, recordEndMs, recordType } from "../format/record-format.ts";
import type { StoredValue } from "../long-records/point-reads.ts";
import type { PageNumber, TreeId, View } from "../transaction.ts";

/** In use for nothing: its tree was discarded, or it was made and deleted. */
export const OVERLAY_VOID = 0;
/** As the database has it; enters the cache when the transaction ends. */
export const OVERLAY_LOADED = 1;
export const OVERLAY_WRITTEN = 2;
export const OVERLAY_DELETED = 3;
/** As the cache has it, without the value: about to be written or deleted, or known not to exist. */
export const OVERLAY_KNOWN = 4;

const EMPTY = Buffer.alloc(0);
/** The `bodyLimit` of a value that must not be edited where it lies. */
const LENT = -1;

export class OverlayEntry {
  state: number = OVERLAY_VOID;
  /** FLAG_PAGE or 0. */
  pageFlag = 0;
  /** A record's hash is salted (keyspace-salt.ts). */
  hash = 0;
  /** For a record: its key space, and the database in which it was last changed. */
  keyspace: Keyspace = 0;
  database = 0;
  tree: TreeId = 0;
  page: PageNumber = 0;
  keyBuf: Buffer = EMPTY;
  keyStart = 0;
  keyEnd = 0;
  /** Its cache entry (a known-absent one included), or 0. */
  ref: Ref = 0;
  /** Whether it existed before the transaction, and its key and value bytes then. */
  existed = false;
  oldBytes = 0;
  /** For a record: whether it had an expiry before the transaction. */
  hadExpiry = false;
  /** For a record that the database has, or gets by a flush that has begun: the time of its expiry entry; else 0. */
  storedDueMs = 0;
  /** For a record that existed: what the ordered index says of it. */
  oldType = 0;
  oldEndMs = 0;
  /** For a record that this transaction has read from the database: what it found. */
  stored: StoredValue | undefined;
  /** The value is `head` and then `body[bodyStart, bodyEnd)`. */
  head: Buffer = EMPTY;
  body: Buffer = EMPTY;
  bodyStart = 0;
  bodyEnd = 0;
  /** How far `growTo` may move `bodyEnd`. */
  bodyLimit = 0;
  /** Whether the value lies in the entry's own memory in the cache (pages only). */
  isInPlace = false;
  /**
   * What that memory held before the transaction, `undoLength` bytes, if it was edited, however the value goes on: of the
   * header and of [undoFrom, undoTo), each where it lay.
   */
  undo: Buffer | undefined;
  undoLength = 0;
  undoFrom = 0;
  undoTo = 0;
  /** Whether it was dirty before. */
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
    // The commands of a pipeline mostly change the same pages in the same order, and so get the same entries.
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

  /** What the cache knows of it: its entry, or that there is none. */
  setPrevious(ref: Ref, existed: boolean, oldBytes: number): void {
    this.ref = ref;
    this.existed = existed;
    this.oldBytes = oldBytes;
  }

  /**
   * For a record that existed, and whose value lay at `buf[start]`.
   * @param isStored whether the database has it, or gets it by a flush that has begun.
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

  /** Makes the value `buf[start, end)`, which is the cache's memory up to `limit`. */
  setInPlace(buf: Buffer, start: number, end: number, limit: number): void {
    this.setValue(EMPTY, buf, start, end);
    this.bodyLimit = limit;
    this.isInPlace = true;
  }

  setWhole(bytes: Buffer): void {
    this.setValue(EMPTY, bytes, 0, bytes.length);
  }

  /** The value belongs to somebody else, so an edit must copy it. */
  markLent(): void {
    this.bodyLimit = LENT;
  }

  /** Makes a page's value `length` bytes long at least, with zeros. False where its memory has no room, or is lent. */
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

  /** Whether it exists as of now. */
  get isPresent(): boolean {
    if (this.state === OVERLAY_LOADED || this.state === OVERLAY_KNOWN) return this.existed;
    return this.state === OVERLAY_WRITTEN;
  }

  /** For a written record: whether its new value has an expiry. */
  get hasExpiry(): boolean {
    return this.head.length > 0 ? hasRecordExpiry(this.head, 0) : hasRecordExpiry(this.body, this.bodyStart);
  }

  /** For a written record: when its new value or the first of its fields expires, or 0. */
  get dueMs(): number {
    return this.head.length > 0 ? recordDueMs(this.head, 0) : recordDueMs(this.body, this.bodyStart);
  }

  /** For a written record: the type of its new value. */
  get type(): number {
    return this.head.length > 0 ? recordType(this.head, 0) : recordType(this.body, this.bodyStart);
  }

  /** For a written record: from when its new value counts as absent, or 0. */
  get endMs(): number {
    return this.head.length > 0 ? recordEndMs(this.head, 0) : recordEndMs(this.body, this.bodyStart);
  }

  /** By how much it changes the number of records: -1, 0 or 1. */
  get countDelta(): number {
    return this.pageFlag === 0 ? Number(this.isPresent) - Number(this.existed) : 0;
  }

  /** By how much it changes the number of records with an expiry: -1, 0 or 1. */
  get expiringDelta(): number {
    if (this.pageFlag !== 0) return 0;
    if (this.state === OVERLAY_WRITTEN) return (this.hasExpiry ? 1 : 0) - (this.hadExpiry ? 1 : 0);
    return this.state === OVERLAY_DELETED && this.hadExpiry ? -1 : 0;
  }

  /** Points `out` at the value; joins head and body first where they are apart. */
  view(out: View): void {
    if (this.head.length > 0) {
      this.setWhole(Buffer.concat([this.head, this.body.subarray(this.bodyStart, this.bodyEnd)]));
    }
    out.buf = this.body;
    out.start = this.bodyStart;
    out.end = this.bodyEnd;
  }

  /** The same where it exists as of now. */
  viewPresent(out: View): boolean {
    if (!this.isPresent) return false;
    this.view(out);
    return true;
  }

  /** Lets go of buffers that belong to others. */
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
