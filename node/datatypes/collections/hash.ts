/**
 * A hash: fields with values, stored inline or in a tree ordered by (hash of the field, field).
 * After a read, `element` is the current field and `value` is its value. Both are valid until the next call.
 *
 * If any field has an expiry, an inline hash prefixes every value with its expiry.
 * A hash in tree form keeps its expiries in a second tree (field-expiry-tree.ts).
 *
 * Invariants
 * 1. An expired field counts as absent, but stays stored until a write replaces or removes that field.
 *    `seek` and `storedCount` count such fields too.
 * 2. While the hash exists, `put`, `store` and `remove` store the same data at whatever time they run.
 *    A long write can therefore be prepared before its log entry gets a timestamp.
 *    The result of `find` does change when the field expires, so `find` reports that time to `tx.noteDeadline`.
 * 3. After its last expiry is removed, a hash is stored exactly like a hash that never had any.
 */

import type { Argv } from "../../base/argv.ts";
import { assert } from "../../base/assert.ts";
import { copyRange, readU48, writeU48 } from "../../base/bytes/bytes.ts";
import {
  earlierExpiry,
  FIELD_EXPIRY_BYTES,
  HAS_FIELD_EXPIRIES,
  RECORD_HASH,
} from "../../engine/format/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { DESCRIPTOR_BYTES } from "../../engine/trees/tree-pages.ts";
import { noteExpired, TREE_FORM } from "../record.ts";
import { Scratch } from "../scratch.ts";
import { ByteRange } from "./collection.ts";
import { FieldExpiryTree, type Span } from "./field-expiry-tree.ts";
import { InlineHash } from "./hash-inline.ts";
import { LONG_INLINE_BYTES } from "./inline-limits.ts";
import { KeyedCollection } from "./keyed-collection.ts";

const scratch = new Scratch();
/** A temporary buffer in which an inline value is prefixed with its expiry, before both are copied into the record. */
const timedValue = Buffer.allocUnsafeSlow(FIELD_EXPIRY_BYTES + LONG_INLINE_BYTES);
/** The "previous expiry" of a field that did not exist before a change. */
const ABSENT = -1;

export class Hash extends KeyedCollection<InlineHash> {
  readonly value: ByteRange = new ByteRange();
  /** The expiry of the field that `find` has found, ms since 1970; 0 for never. */
  expireAtMs = 0;
  /** Whether the hash is in the form that stores field expiries. */
  hasExpiries = false;
  /** No stored field expires before this. */
  #firstExpiryMs = 0;
  #madeExpiries: FieldExpiryTree | undefined;

  constructor() {
    super(RECORD_HASH, new InlineHash());
  }

  get #expiries(): FieldExpiryTree {
    this.#madeExpiries ??= new FieldExpiryTree();
    return this.#madeExpiries;
  }

  override open(tx: Transaction, argv: Argv, index: number): boolean {
    const isHash = super.open(tx, argv, index);
    const { record } = this;
    this.#firstExpiryMs = record.firstFieldExpiryMs;
    this.hasExpiries = this.#firstExpiryMs !== 0;
    if (this.hasExpiries && this.isTree) this.#expiries.open(tx, record.buf, record.payloadStart + DESCRIPTOR_BYTES);
    return isHash;
  }

  override openEmpty(tx: Transaction, argv: Argv, index: number): void {
    super.openEmpty(tx, argv, index);
    this.hasExpiries = false;
  }

  /** Returns the number of fields that have not expired. */
  override count(): number {
    if (!this.mayHaveExpired) return super.count();
    noteExpired(this.lastPassedExpiryMs());
    return super.count() - this.#countExpired();
  }

  /** Returns the number of stored fields, including expired ones. */
  storedCount(): number {
    return super.count();
  }

  /** Whether a stored field may have expired. False guarantees that none has. */
  get mayHaveExpired(): boolean {
    return this.hasExpiries && this.#firstExpiryMs <= this.tx.nowMs;
  }

  /** Looks up a field, and sets `value` and `expireAtMs`. Returns false if the field is missing or expired. */
  find(field: Buffer, start: number, end: number): boolean {
    if (this.isTree) {
      if (!this.tree.find(field, start, end)) return false;
      this.value.set(this.tree.value.buf, this.tree.value.start, this.tree.value.end);
    } else {
      if (!this.inline.find(field, start, end)) return false;
      this.#showInlineValue();
    }
    this.expireAtMs = 0;
    if (!this.hasExpiries) return true;
    this.element.set(field, start, end);
    this.expireAtMs = this.isTree ? this.#expiries.get(this.element) : this.readExpiry();
    if (this.#hasPassed(this.expireAtMs)) return false;
    if (this.expireAtMs !== 0) this.tx.noteDeadline?.(this.expireAtMs);
    return true;
  }

  /** In a probe, requests the pages that are needed to read a field, to change its expiry or remove it, or to store it. */
  probe(field: Span, purpose: "read" | "change" | "store"): void {
    if (!this.isTree) return;
    this.tree.missAlso(field.buf, field.start, field.end);
    if (this.hasExpiries && purpose === "read") this.#expiries.get(field);
    else if (this.hasExpiries) this.#expiries.readToChange(field);
    if (purpose === "store") this.tree.readForMerge(field.buf, field.start, field.end);
  }

  /** Sets a field's value and removes its expiry. Returns whether the field is new. */
  put(field: Buffer, fieldStart: number, fieldEnd: number, value: Buffer, start: number, end: number): boolean {
    if (this.hasExpiries) {
      return this.store({ buf: field, start: fieldStart, end: fieldEnd }, { buf: value, start, end }, 0);
    }
    this.isChanged = true;
    if (!this.isTree) {
      const inline = this.inline;
      if (inline.find(field, fieldStart, fieldEnd)) {
        if (inline.replaceValue(value, start, end)) return false;
      } else if (inline.append(field, fieldStart, fieldEnd, value, start, end)) return true;
      this.#becomeTree();
    }
    return this.tree.put(field, fieldStart, fieldEnd, value, start, end);
  }

  /** Sets a field's value and expiry (0 for none). Returns whether the field is new. */
  store(field: Span, value: Span, expireAtMs: number): boolean {
    if (expireAtMs === 0 && !this.hasExpiries) {
      return this.put(field.buf, field.start, field.end, value.buf, value.start, value.end);
    }
    this.#admit(expireAtMs);
    let oldMs = this.isTree ? undefined : this.#storeInline(field, value, expireAtMs);
    if (oldMs === undefined) {
      if (!this.isTree) this.#becomeTree();
      const isNew = this.tree.put(field.buf, field.start, field.end, value.buf, value.start, value.end);
      oldMs = isNew && expireAtMs === 0 ? 0 : this.#expiries.set(field, expireAtMs);
      if (isNew) oldMs = ABSENT;
    }
    return oldMs === ABSENT || this.#noteRemoval(oldMs);
  }

  /** Sets the expiry of a field that `find` has found. 0 removes the expiry. */
  setExpiry(field: Span, expireAtMs: number): void {
    this.#admit(expireAtMs);
    if (this.isTree) {
      this.#expiries.set(field, expireAtMs);
      return;
    }
    const { inline } = this;
    inline.find(field.buf, field.start, field.end);
    this.#showInlineValue();
    const oldMs = this.#storeInline(field, this.value, expireAtMs);
    assert(oldMs !== undefined, "a new time does not grow the record");
  }

  /** Removes a field, even an expired one. Returns false if it was missing or expired. */
  override remove(field: Buffer, start: number, end: number): boolean {
    if (!this.hasExpiries) return super.remove(field, start, end);
    let oldMs = !this.isTree && this.inline.find(field, start, end) ? this.readExpiry() : 0;
    if (!super.remove(field, start, end)) return false;
    if (this.isTree) oldMs = this.#expiries.set({ buf: field, start, end }, 0);
    return !this.#noteRemoval(oldMs);
  }

  override seek(index: number): void {
    super.seek(index);
    this.#madeExpiries?.restartWalk();
  }

  /** Moves to the next live field, skipping any number of expired ones. Returns false at the end. */
  next(): boolean {
    while (this.nextStored()) if (!this.isExpired()) return true;
    return false;
  }

  /** Moves to the next stored field, even if it has expired. Returns false at the end. */
  nextStored(): boolean {
    if (this.isTree) {
      const tree = this.tree;
      if (!tree.next()) return false;
      this.element.set(tree.element.buf, tree.element.start, tree.element.end);
      this.value.set(tree.value.buf, tree.value.start, tree.value.end);
      return true;
    }
    const inline = this.inline;
    if (!inline.next()) return false;
    this.element.set(inline.buf, inline.nameStart, inline.nameEnd);
    this.#showInlineValue();
    return true;
  }

  /** Moves to the next field for HSCAN. It stops at expired fields too, so that they count towards the scan's work limit. */
  override nextByHash(): boolean {
    return this.nextStored();
  }

  /** Whether the current field has expired. */
  isExpired(): boolean {
    return this.mayHaveExpired && this.#hasPassed(this.readExpiry());
  }

  /** Returns the current field's expiry, or 0 if it has none. */
  readExpiry(): number {
    if (!this.hasExpiries) return 0;
    return this.isTree ? this.#expiries.getInWalk(this.element) : readU48(this.inline.buf, this.inline.valueStart);
  }

  /** Returns when the next field expires, or 0. */
  nextExpiryMs(): number {
    if (!this.hasExpiries) return 0;
    if (this.isTree) return this.#expiries.timeAt(this.#countExpired());
    return this.#inlineTimes()
      .filter((timeMs) => timeMs > this.tx.nowMs)
      .reduce(earlierExpiry, 0);
  }

  /** Returns the latest expiry among the stored fields that have expired, or 0. */
  lastPassedExpiryMs(): number {
    if (!this.mayHaveExpired) return 0;
    if (this.isTree) return this.#expiries.timeAt(this.#countExpired() - 1);
    return Math.max(0, ...this.#inlineTimes().filter((timeMs) => timeMs <= this.tx.nowMs));
  }

  /** Returns copies of the names of expired fields, up to `limit`. It returns at least one if any field has expired. */
  listExpired(limit: { readonly count: number; readonly sizeBytes: number }): Buffer[] {
    const names: Buffer[] = [];
    if (!this.mayHaveExpired) return names;
    let sizeBytes = 0;
    for (const name of this.isTree ? this.#expiries.namesUpTo(this.tx.nowMs) : this.#expiredInlineNames()) {
      sizeBytes += name.length;
      if (names.push(Buffer.from(name)) >= limit.count || sizeBytes >= limit.sizeBytes) break;
    }
    return names;
  }

  override close(): void {
    if (!this.hasExpiries || !this.isChanged) {
      super.close();
      return;
    }
    const { record, tx } = this;
    const storedCount = this.storedCount();
    const { firstMs, lastMs } = this.#findExpiryRange();
    if (storedCount === 0 || this.#noteRemoval(lastMs)) this.delete();
    else if (firstMs === 0) {
      this.#dropExpiries();
      super.close();
    } else {
      this.isChanged = false;
      record.firstFieldExpiryMs = firstMs;
      record.lastFieldExpiryMs = lastMs;
      if (this.isTree) this.#writeDescriptors();
      else record.write(tx, RECORD_HASH | HAS_FIELD_EXPIRIES, this.inline.buf, this.inline.finish(), this.inline.end);
    }
  }

  override delete(): void {
    super.delete();
    this.hasExpiries = false;
  }

  protected copyToInline(): void {
    const { element, value } = this;
    for (this.seek(0); this.nextStored();) {
      this.inline.append(element.buf, element.start, element.end, value.buf, value.start, value.end);
    }
  }

  #writeDescriptors(): void {
    const start = scratch.take(2 * DESCRIPTOR_BYTES);
    this.tree.describe(scratch.buf, start);
    this.#expiries.describe(scratch.buf, start + DESCRIPTOR_BYTES);
    const kind = RECORD_HASH | TREE_FORM | HAS_FIELD_EXPIRIES;
    this.record.write(this.tx, kind, scratch.buf, start, start + 2 * DESCRIPTOR_BYTES);
  }

  /** Returns the earliest and latest field expiry, for the record's header. `lastMs` is 0 if any field has no expiry. */
  #findExpiryRange(): { firstMs: number; lastMs: number } {
    if (this.isTree) {
      const count = this.#expiries.count();
      const lastMs = count === this.storedCount() ? this.#expiries.timeAt(count - 1) : 0;
      return { firstMs: this.#expiries.timeAt(0), lastMs };
    }
    const range = { firstMs: 0, lastMs: 0 };
    let hasLastingField = false;
    this.inline.visitTimes((timeMs) => {
      hasLastingField ||= timeMs === 0;
      range.firstMs = earlierExpiry(range.firstMs, timeMs);
      range.lastMs = hasLastingField ? 0 : Math.max(range.lastMs, timeMs);
    });
    return range;
  }

  #hasPassed(expireAtMs: number): boolean {
    if (expireAtMs === 0 || expireAtMs > this.tx.nowMs) return false;
    noteExpired(expireAtMs);
    return true;
  }

  /**
   * Call this with the expiry of a field that is being removed or replaced. Returns whether the field had already expired.
   * If it had, the expiry is reported to the transaction for keyspace notifications.
   */
  #noteRemoval(expireAtMs: number): boolean {
    if (!this.#hasPassed(expireAtMs)) return false;
    this.tx.noteFieldChange?.("expired");
    return true;
  }

  #countExpired(): number {
    const { nowMs } = this.tx;
    if (this.isTree) return this.#expiries.countUpTo(nowMs);
    return this.#inlineTimes().filter((timeMs) => timeMs !== 0 && timeMs <= nowMs).length;
  }

  /** Prepares for a field to get this expiry, converting the hash to the form with expiries if needed. */
  #admit(expireAtMs: number): void {
    this.isChanged = true;
    if (this.hasExpiries) {
      this.#firstExpiryMs = earlierExpiry(this.#firstExpiryMs, expireAtMs);
      return;
    }
    if (!this.isTree && !this.inline.addTimes()) this.#becomeTree();
    if (this.isTree) this.#expiries.create(this.tx);
    this.hasExpiries = true;
    this.#firstExpiryMs = expireAtMs;
  }

  #dropExpiries(): void {
    if (this.isTree) this.#expiries.discard();
    else this.inline.removeTimes();
    this.hasExpiries = false;
  }

  /** Stores a field inline, and returns its previous expiry or ABSENT. Returns undefined and changes nothing if it does not fit. */
  #storeInline(field: Span, value: Span, expireAtMs: number): number | undefined {
    if (value.end - value.start > LONG_INLINE_BYTES) return undefined;
    const { inline } = this;
    writeU48(timedValue, 0, expireAtMs);
    const end = copyRange(value.buf, value.start, value.end, timedValue, FIELD_EXPIRY_BYTES);
    if (!inline.find(field.buf, field.start, field.end)) {
      return inline.append(field.buf, field.start, field.end, timedValue, 0, end) ? ABSENT : undefined;
    }
    const oldMs = this.readExpiry();
    return inline.replaceValue(timedValue, 0, end) ? oldMs : undefined;
  }

  #showInlineValue(): void {
    const { buf, valueStart, entryEnd } = this.inline;
    this.value.set(buf, this.hasExpiries ? valueStart + FIELD_EXPIRY_BYTES : valueStart, entryEnd);
  }

  /** Returns the expiry of each inline field, without disturbing an iteration in progress. */
  #inlineTimes(): number[] {
    const times: number[] = [];
    this.inline.visitTimes((timeMs) => times.push(timeMs));
    return times;
  }

  *#expiredInlineNames(): Generator<Buffer, void> {
    const { element } = this;
    for (this.seek(0); this.nextStored();) if (this.isExpired()) yield element.buf.subarray(element.start, element.end);
  }

  #becomeTree(): void {
    const { inline, value } = this;
    this.tree.create(this.tx, this.mayBuffer);
    if (this.hasExpiries) this.#expiries.create(this.tx);
    inline.rewind();
    while (inline.next()) {
      const { buf, nameStart: fieldStart, nameEnd: fieldEnd } = inline;
      const expireAtMs = this.readExpiry();
      this.#showInlineValue();
      this.tree.put(buf, fieldStart, fieldEnd, buf, value.start, value.end);
      if (expireAtMs !== 0) this.#expiries.set({ buf, start: fieldStart, end: fieldEnd }, expireAtMs);
    }
    this.isTree = true;
  }
}
