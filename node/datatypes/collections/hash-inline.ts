/**
 * The inline form of a hash: the number of fields, then each field and its value in insertion order.
 * Every field and value is preceded by its length as a varint.
 * Worked example: {"a": "1", "bc": ""} is `02 01 61 01 31 02 62 63 00`.
 */

import { copyRange, readU48 } from "../../base/bytes/bytes.ts";
import { readVarint, varintSize, writeVarint } from "../../base/bytes/varint.ts";
import { FIELD_EXPIRY_BYTES } from "../../engine/format/record-format.ts";
import { InlineEntries } from "./inline-entries.ts";

export class InlineHash extends InlineEntries {
  constructor() {
    super({ hasValues: true });
  }

  /** Replaces the value of the current entry. Returns false and changes nothing if it does not fit. */
  replaceValue(value: Buffer, start: number, end: number): boolean {
    return this.replaceRest(this.nameEnd, value, start, end);
  }

  /** Adds a new field at the end. Returns false and changes nothing if it does not fit. */
  append(field: Buffer, fieldStart: number, fieldEnd: number, value: Buffer, start: number, end: number): boolean {
    const restBytes = varintSize(end - start) + end - start;
    if (!this.fitsEntry(fieldEnd - fieldStart, restBytes)) return false;
    this.insertEntry(this.count, field, fieldStart, fieldEnd, restBytes);
    copyRange(value, start, end, this.buf, writeVarint(this.buf, this.nameEnd, end - start));
    return true;
  }

  /** Prefixes each value with an expiry of 0 (never). Returns false and changes nothing if the result does not fit. */
  addTimes(): boolean {
    let addedBytes = 0;
    for (this.rewind(); this.next();) {
      const size = this.entryEnd - this.valueStart;
      addedBytes += FIELD_EXPIRY_BYTES + varintSize(size + FIELD_EXPIRY_BYTES) - varintSize(size);
    }
    if (!this.fits(this.count, addedBytes)) return false;
    this.#rewriteValues(0, FIELD_EXPIRY_BYTES);
    return true;
  }

  removeTimes(): void {
    this.#rewriteValues(FIELD_EXPIRY_BYTES, 0);
  }

  /** Calls `visit` with the expiry that prefixes each value. It does not change the current entry. */
  visitTimes(visit: (timeMs: number) => void): void {
    const { buf, end } = this;
    for (let at = this.start; at < end;) {
      const fieldSize = readVarint(buf, at);
      at += varintSize(fieldSize) + fieldSize;
      const valueSize = readVarint(buf, at);
      at += varintSize(valueSize);
      visit(readU48(buf, at));
      at += valueSize;
    }
  }

  /** Replaces the first `cutBytes` of each value by `zeroBytes` of zeros. */
  #rewriteValues(cutBytes: number, zeroBytes: number): void {
    const old = new InlineHash();
    old.show(this.buf, this.start, this.end);
    this.clear();
    for (old.rewind(); old.next();) {
      const size = old.entryEnd - old.valueStart - cutBytes + zeroBytes;
      this.insertEntry(this.count, old.buf, old.nameStart, old.nameEnd, varintSize(size) + size);
      let at = writeVarint(this.buf, this.nameEnd, size);
      for (let i = 0; i < zeroBytes; i++) this.buf[at++] = 0;
      copyRange(old.buf, old.valueStart + cutBytes, old.entryEnd, this.buf, at);
    }
  }
}
