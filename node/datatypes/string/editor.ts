/**
 * StringEditor: many small reads and writes of one string within a command. A long string is changed in its pages at
 * once. An inline one is changed in a copy that `finish` stores, because each write of it would copy all of it.
 */

import type { Transaction } from "../../engine/transaction.ts";
import type { LiveRecord } from "../record.ts";
import { INLINE_STRING_MAX_BYTES } from "./long-string.ts";
import { copyFromString, overwriteString, stringSize, writeString } from "./string.ts";

const NO_BYTES = Buffer.alloc(0);

export class StringEditor {
  readonly #tx: Transaction;
  readonly #record: LiveRecord;
  /** The inline string as it is to be stored; undefined while it is unchanged, and for a long one. */
  #copy: Buffer | undefined;

  /** @param record a string, or absent. */
  constructor(tx: Transaction, record: LiveRecord) {
    this.#tx = tx;
    this.#record = record;
  }

  /** Makes the string at least `sizeBytes` long, by zeros. It is called at most once, before all writes. */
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

  /** Stores what is not stored yet. The editor is not used afterwards. */
  finish(): void {
    if (this.#copy !== undefined) writeString(this.#tx, this.#record, this.#copy, 0, this.#copy.length);
  }

  #makeCopy(sizeBytes: number): Buffer {
    const copy = Buffer.allocUnsafe(sizeBytes);
    copyFromString(this.#tx, { record: this.#record, offset: 0 }, copy);
    return copy;
  }
}
