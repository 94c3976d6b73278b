/**
 * A hash: fields with values, inline or as a tree by (hash of the field, field).
 * Reads stand on an entry: `element` is its field, `value` its value; both are valid until the next call.
 *
 * While any field has an expiry, each inline value begins with a time, and a tree has a second one (field-expiry-tree.ts).
 *
 * Invariants
 * 1. An expired field is absent, but stays stored until a write names it. Positions (`seek`, `storedCount`) include it.
 * 2. What `put`, `store` and `remove` leave in a live hash does not depend on the time. So a long write can be prepared
 *    before the time of its log entry. Whoever decides by `find` learns until when that holds (`tx.noteDeadline`).
 * 3. A hash that has lost its last expiry has the bytes of one that never had any.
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
/** An inline value with its time is put together here, and copied at once. */
const timedValue = Buffer.allocUnsafeSlow(FIELD_EXPIRY_BYTES + LONG_INLINE_BYTES);
/** What a change reports as the earlier expiry of a field that was not stored. */
const ABSENT = -1;

export class Hash extends KeyedCollection<InlineHash> {
  readonly value: ByteRange = new ByteRange();
  /** The expiry of the field that `find` has found, ms since 1970; 0 for never. */
  expireAtMs = 0;
  /** Whether it is in the form that has room for expiries. */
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

  /** Fields that have not expired. */
  override count(): number {
    if (!this.mayHaveExpired) return super.count();
    noteExpired(this.lastPassedExpiryMs());
    return super.count() - this.#countExpired();
  }

  /** Fields, expired or not. */
  storedCount(): number {
    return super.count();
  }

  /** False where no stored field has expired. */
  get mayHaveExpired(): boolean {
    return this.hasExpiries && this.#firstExpiryMs <= this.tx.nowMs;
  }

  /** Stands on a field: `value` is its value. False where it is not there. */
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
    this.expireAtMs = this.readExpiry();
    if (this.#hasPassed(this.expireAtMs)) return false;
    if (this.expireAtMs !== 0) this.tx.noteDeadline?.(this.expireAtMs);
    return true;
  }

  /** Gives a field a value, and takes its expiry away. True where the field is new. */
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

  /** Gives a field a value and an expiry (0 for none). True where the field is new. */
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

  /** Gives a field that `find` has found another expiry, or none with 0. */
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

  /** Removes a field, also one that has expired. False where it was absent. */
  override remove(field: Buffer, start: number, end: number): boolean {
    if (!this.hasExpiries) return super.remove(field, start, end);
    let oldMs = !this.isTree && this.inline.find(field, start, end) ? this.readExpiry() : 0;
    if (!super.remove(field, start, end)) return false;
    if (this.isTree) oldMs = this.#expiries.set({ buf: field, start, end }, 0);
    return !this.#noteRemoval(oldMs);
  }

  /** Stands on the next field that has not expired; false at the end. It may have to pass any number of others. */
  next(): boolean {
    while (this.nextStored()) if (!this.isExpired()) return true;
    return false;
  }

  /** Stands on the next field, expired or not; false at the end. */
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

  /** A scan counts expired fields as work, so it meets them too. */
  override nextByHash(): boolean {
    return this.nextStored();
  }

  /** Whether the current field has expired. */
  isExpired(): boolean {
    return this.mayHaveExpired && this.#hasPassed(this.readExpiry());
  }

  /** The expiry of the field stood on, or 0. */
  readExpiry(): number {
    if (!this.hasExpiries) return 0;
    return this.isTree ? this.#expiries.get(this.element) : readU48(this.inline.buf, this.inline.valueStart);
  }

  /** When the next field expires, or 0. */
  nextExpiryMs(): number {
    if (!this.hasExpiries) return 0;
    if (this.isTree) return this.#expiries.timeAt(this.#countExpired());
    return this.#inlineTimes()
      .filter((timeMs) => timeMs > this.tx.nowMs)
      .reduce(earlierExpiry, 0);
  }

  /** The latest expiry among the stored fields that have expired, or 0. */
  lastPassedExpiryMs(): number {
    if (!this.mayHaveExpired) return 0;
    if (this.isTree) return this.#expiries.timeAt(this.#countExpired() - 1);
    return Math.max(0, ...this.#inlineTimes().filter((timeMs) => timeMs <= this.tx.nowMs));
  }

  /** Copies of the names of some expired fields: at least one, if there is any. */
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
    for (this.seek(0); this.nextStored(); ) {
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

  /** The two times of the record's header. */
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

  /** A field with this expiry is removed or replaced. Returns whether it had expired. */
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

  /** Makes room for an expiry that a field is about to get. */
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

  /** Returns the field's earlier expiry or ABSENT. Undefined, with nothing changed, where the value does not fit. */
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

  /** The time of each inline field. The walk that is under way goes on where it was. */
  #inlineTimes(): number[] {
    const times: number[] = [];
    this.inline.visitTimes((timeMs) => times.push(timeMs));
    return times;
  }

  *#expiredInlineNames(): Generator<Buffer, void> {
    const { element } = this;
    for (this.seek(0); this.nextStored(); )
      if (this.isExpired()) yield element.buf.subarray(element.start, element.end);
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
