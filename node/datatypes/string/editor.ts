/**
 * StringEditor lets a command make many small reads and writes in one string. Writes to a long string go directly to its pages.
 * Writes to an inline string go to a copy, which `finish` stores. Otherwise each write would copy the whole string.
 */

import type { Transaction } from "../../engine/transaction.ts";
import type { LiveRecord } from "../record.ts";
import { INLINE_STRING_MAX_BYTES } from "./long-string.ts";
import { copyFromString, overwriteString, stringSize, writeString } from "./string.ts";

const NO_BYTES = Buffer.alloc(0);

export class StringEditor {
  readonly #tx: Transaction;
  readonly #record: LiveRecord;
  /** The edited copy of an inline string. Undefined before the first change, and for a string in tree form. */
  #copy: Buffer | undefined;

  /** @param record a record that holds a string, or a missing key. */
  constructor(tx: Transaction, record: LiveRecord) {
    this.#tx = tx;
    this.#record = record;
  }

  /** Pads the string with zeros to at least `sizeBytes`. Call it at most once, before any write. */
  extend(sizeBytes: number): void {
    const record = this.#record;
    if (sizeBytes <= (record.exists ? stringSize(record) : 0)) return;
    if (!record.isTree && sizeBytes <= INLINE_STRING_MAX_BYTES) this.#copy = this.#makeCopy(sizeBytes);
    else overwriteString(this.#tx, record, { offset: sizeBytes, buf: NO_BYTES, start: 0, end: 0 });
  }

  /** Fills `out` with the bytes from `offset` on, and with zeros behind the string's end. */
  read(offset: number, out: Buffer): void {
    const copy = this.#copy;
    if (copy === undefined) copyFromString(this.#tx, { record: this.#record, offset }, out);
    else for (let i = 0; i < out.length; i++) out[i] = copy[offset + i] ?? 0;
  }

  /** Writes over bytes that lie within the string. */
  write(offset: number, bytes: Buffer): void {
    const record = this.#record;
    if (record.isTree) {
      overwriteString(this.#tx, record, { offset, buf: bytes, start: 0, end: bytes.length });
      return;
    }
    this.#copy ??= this.#makeCopy(record.payloadSize);
    this.#copy.set(bytes, offset);
  }

  /** Stores the pending changes of an inline string. The editor must not be used afterwards. */
  finish(): void {
    if (this.#copy !== undefined) writeString(this.#tx, this.#record, this.#copy, 0, this.#copy.length);
  }

  #makeCopy(sizeBytes: number): Buffer {
    const copy = Buffer.allocUnsafe(sizeBytes);
    copyFromString(this.#tx, { record: this.#record, offset: 0 }, copy);
    return copy;
  }
}
