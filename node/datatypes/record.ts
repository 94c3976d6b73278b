/**
 * LiveRecord is the handle through which the data types look up, write and delete one key's record in a Transaction.
 * docs/formats/keys.md has the layout of the header and of the tree descriptors.
 *
 * Invariants
 * 1. A record counts as absent if, at `tx.nowMs`, the key has expired or all of its hash fields have.
 *    The handle still remembers the record's trees, so that they are freed when the key is overwritten or deleted.
 * 2. A handle is reused, and refers to one key at a time. A command that needs several keys at once uses several handles.
 *    The payload is valid until the transaction ends or the record is written. After a write, the handle has the new payload.
 * 3. Between lookups, a handle may keep a small buffer alive, but never the buffer of a huge command.
 * 4. Bytes that were passed to the transaction are never changed later. So each header is a constant or is newly allocated.
 */

import type { Argv } from "../base/argv.ts";
import { assert } from "../base/assert.ts";
import { readU48 } from "../base/bytes/bytes.ts";
import {
  descriptorsOffset,
  firstFieldExpiryMs,
  HAS_FIELD_EXPIRIES,
  hasAnyExpiry,
  isRecordTree,
  lastFieldExpiryMs,
  type RecordType,
  recordEndMs,
  recordExpireAtMs,
  recordHeaderBytes,
  recordPayloadStart,
  recordType,
  writeRecordHeader,
} from "../engine/format/record-format.ts";
import { type RecordNeed, type Transaction, View } from "../engine/transaction.ts";
import { DESCRIPTOR_BYTES } from "../engine/trees/tree-pages.ts";
import { Scratch } from "./scratch.ts";

/** A flag for the `kind` in `write`: the payload holds tree descriptors instead of the value itself. */
export const TREE_FORM = 0x20;
const TYPE_MASK = 0x0f;

/** The one-byte headers of records without an expiry, indexed by `kind`. */
const PLAIN_HEADS = Array.from({ length: 0x30 }, (_, kind) => Buffer.from([kind]));

const scratch = new Scratch();
/** Keys and payloads are copied out of buffers larger than this, so that an idle `LiveRecord` does not keep such a buffer alive. */
const MAX_KEPT_BYTES = 1024 * 1024;
const NO_BYTES = Buffer.alloc(0);

/**
 * Counts key lookups for keyspace_hits and keyspace_misses. The code that runs commands resets the counters.
 * `expiredMs` is the latest expiry of a record or a field that was found expired.
 */
export const lookups = { found: 0, absent: 0, expiredMs: 0 };

/**
 * Records in `lookups.expiredMs` that the current command found a key or field expired.
 * Its reply can then show the client that the clock has passed `expireAtMs`.
 */
export function noteExpired(expireAtMs: number): void {
  if (expireAtMs > lookups.expiredMs) lookups.expiredMs = expireAtMs;
}

export class LiveRecord {
  /** The key of the last lookup, in `key.buf[key.start, key.end)`. `write` and `delete` apply to this key. */
  readonly key: { buf: Buffer; start: number; end: number } = { buf: NO_BYTES, start: 0, end: 0 };
  readonly #view: View;
  #isStored = false;
  #hasTrees = false;
  /** The type of the stored record, even if it has expired. Valid only while `#hasTrees` is true. */
  #treeType = 0;

  /** Whether the key holds a value that is not expired. */
  exists = false;
  /** The type of the live value; 0 when there is none. */
  type: RecordType | 0 = 0;
  /** Whether the live value is in tree form. */
  isTree = false;
  /** When the live value expires, or 0 for never. `write` stores this field, so set it beforehand to change the expiry. */
  expireAtMs = 0;
  /**
   * The earliest and latest field expiry from the header of a live hash. `firstFieldExpiryMs` is 0 if there are none.
   * `write` stores both if `kind` has HAS_FIELD_EXPIRIES.
   */
  firstFieldExpiryMs = 0;
  lastFieldExpiryMs = 0;
  /** The payload lies in `buf[payloadStart, payloadEnd)`. */
  payloadStart = 0;
  payloadEnd = 0;

  /** @param need what the handle's lookups need. Unless it is `value`, the payload of an inline value must not be used. */
  constructor(need: RecordNeed = "value") {
    this.#view = new View(need);
  }

  /** The buffer that holds the payload. Do not modify it or keep a reference to it. */
  get buf(): Buffer {
    return this.#view.buf;
  }

  /** Type and form of the live value, as `write` takes them. */
  get kind(): number {
    return this.type | (this.isTree ? TREE_FORM : 0) | (this.firstFieldExpiryMs !== 0 ? HAS_FIELD_EXPIRIES : 0);
  }

  get payloadSize(): number {
    return this.payloadEnd - this.payloadStart;
  }

  /** Looks up the key `buf[start, end)`, and returns `exists`. The key's bytes must not change until the transaction ends. */
  find(tx: Transaction, buf: Buffer, start: number, end: number): boolean {
    const key = this.key;
    const isLarge = buf.length > MAX_KEPT_BYTES;
    key.start = isLarge ? scratch.keep(buf, start, end) : start;
    key.end = key.start + end - start;
    key.buf = isLarge ? scratch.buf : buf;
    this.#isStored = tx.readRecord(key.buf, key.start, key.end, this.#view);
    const isFound = this.#read(tx);
    if (isFound) lookups.found++;
    else lookups.absent++;
    return isFound;
  }

  /** Looks up the key that is argument `index`. */
  findArgument(tx: Transaction, argv: Argv, index: number): boolean {
    return this.find(tx, argv.buf, argv.start(index), argv.end(index));
  }

  /** Loads a record from `view` during a scan, and returns `exists`. The key is not set, so the record must not be written. */
  read(tx: Transaction, view: View): boolean {
    this.#view.buf = view.buf;
    this.#view.start = view.start;
    this.#view.end = view.end;
    this.#isStored = true;
    return this.#read(tx);
  }

  #read(tx: Transaction): boolean {
    this.exists = false;
    this.type = 0;
    this.isTree = false;
    this.expireAtMs = 0;
    this.firstFieldExpiryMs = 0;
    this.#hasTrees = false;
    if (!this.#isStored) {
      this.payloadStart = this.payloadEnd = 0;
      return false;
    }
    const view = this.#view;
    this.payloadStart = view.start + 1;
    this.payloadEnd = view.end;
    this.#hasTrees = isRecordTree(view.buf, view.start);
    if (this.#hasTrees) this.#treeType = recordType(view.buf, view.start);
    if (hasAnyExpiry(view.buf, view.start) && !this.#readExpiries(tx)) return false;
    this.exists = true;
    this.type = recordType(view.buf, view.start);
    this.isTree = this.#hasTrees;
    return true;
  }

  /** Reads the rest of a header that has expiries. Returns false if the record has expired. */
  #readExpiries(tx: Transaction): boolean {
    const { buf, start } = this.#view;
    this.payloadStart = recordPayloadStart(buf, start);
    const endMs = recordEndMs(buf, start);
    if (endMs !== 0 && endMs <= tx.nowMs) {
      noteExpired(endMs);
      return false;
    }
    this.expireAtMs = recordExpireAtMs(buf, start);
    this.takeFieldExpiries(buf, start);
    return true;
  }

  /** Reads the earliest and the latest expiry of a hash's fields from the record header at `buf[start]` into this object. */
  takeFieldExpiries(buf: Buffer, start: number): void {
    this.firstFieldExpiryMs = firstFieldExpiryMs(buf, start);
    this.lastFieldExpiryMs = lastFieldExpiryMs(buf, start);
  }

  /** Copies the key's and the fields' expiries from `source`, so that the next `write` stores them. */
  takeExpiries(source: LiveRecord): void {
    this.expireAtMs = source.expireAtMs;
    this.firstFieldExpiryMs = source.firstFieldExpiryMs;
    this.lastFieldExpiryMs = source.lastFieldExpiryMs;
  }

  /**
   * Writes the record with the payload `body[start, end)` and the expiry `expireAtMs`. `kind` is a record type, plus TREE_FORM if
   * the payload holds descriptors. The bytes must not change until the transaction ends.
   *
   * The trees of an expired value are discarded.
   * The trees of a live value are kept: the caller must reuse them or discard them first.
   */
  write(tx: Transaction, kind: number, body: Buffer, start: number, end: number): void {
    if (!this.exists) this.discardTrees(tx);
    if (kind < HAS_FIELD_EXPIRIES) this.firstFieldExpiryMs = 0;
    const isPlain = this.expireAtMs === 0 && kind < HAS_FIELD_EXPIRIES;
    const head = isPlain ? (PLAIN_HEADS[kind] as Buffer) : makeExpiringHead(kind, this);
    if (body.length > MAX_KEPT_BYTES) {
      const keptStart = scratch.keep(body, start, end);
      this.write(tx, kind, scratch.buf, keptStart, keptStart + end - start);
      return;
    }
    tx.writeRecord(this.key, head, body, start, end);
    this.exists = true;
    this.#isStored = true;
    this.type = (kind & TYPE_MASK) as RecordType;
    this.isTree = (kind & TREE_FORM) !== 0;
    this.#hasTrees = this.isTree;
    this.#treeType = this.type;
    this.#view.buf = body;
    this.payloadStart = start;
    this.payloadEnd = end;
  }

  /** Like `write`, but first discards the old value's trees. */
  replace(tx: Transaction, kind: number, body: Buffer, start: number, end: number): void {
    this.discardTrees(tx);
    this.write(tx, kind, body, start, end);
  }

  /** Writes the value again with another expiry (0 for none); its payload and trees stay. The record must exist. */
  writeExpiry(tx: Transaction, expireAtMs: number): void {
    assert(this.exists, "a record that gets an expiry exists");
    this.expireAtMs = expireAtMs;
    // Copy the payload first, because writing a record invalidates its View.
    const start = scratch.keep(this.buf, this.payloadStart, this.payloadEnd);
    this.write(tx, this.kind, scratch.buf, start, start + this.payloadSize);
  }

  /** Removes the record, live or expired, and gives its trees to the collector. */
  delete(tx: Transaction): void {
    if (!this.#isStored) return;
    this.discardTrees(tx);
    tx.deleteRecord(this.key.buf, this.key.start, this.key.end);
    this.#forget();
  }

  /** Deletes the record but keeps its trees, because another record owns them now, as after RENAME. */
  deleteKeepingTrees(tx: Transaction): void {
    if (!this.#isStored) return;
    tx.deleteRecord(this.key.buf, this.key.start, this.key.end);
    this.#forget();
  }

  /** Hands the stored record's trees to the garbage collector, even if the record has expired. A second call does nothing. */
  discardTrees(tx: Transaction): void {
    if (!this.#hasTrees) return;
    this.#hasTrees = false;
    const first = this.payloadStart + descriptorsOffset(this.#treeType);
    for (let at = first; at + DESCRIPTOR_BYTES <= this.payloadEnd; at += DESCRIPTOR_BYTES) {
      tx.discardTree(readU48(this.buf, at));
    }
  }

  /** Resets this handle to the state of a missing key. */
  #forget(): void {
    this.#isStored = false;
    this.#hasTrees = false;
    this.exists = false;
    this.type = 0;
    this.isTree = false;
    this.expireAtMs = 0;
    this.firstFieldExpiryMs = 0;
    this.payloadStart = this.payloadEnd = 0;
  }
}

function makeExpiringHead(kind: number, { expireAtMs, firstFieldExpiryMs, lastFieldExpiryMs }: LiveRecord): Buffer {
  const type = (kind & TYPE_MASK) as RecordType;
  const header = { type, isTree: (kind & TREE_FORM) !== 0, expireAtMs, firstFieldExpiryMs, lastFieldExpiryMs };
  const head = Buffer.allocUnsafe(recordHeaderBytes(header));
  writeRecordHeader(head, 0, header);
  return head;
}
