/**
 * Manages the buffer that holds the entries of an inline collection. Reads use the bytes directly in the cache or the overlay.
 * A command's first change copies the entries into a writable buffer, which may have spare room at both ends.
 * An insertion or removal then shifts either the bytes before it or the bytes after it, whichever are fewer.
 */

import { assert } from "../../base/assert.ts";
import { copyRange } from "../../base/bytes/bytes.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { Scratch } from "../scratch.ts";

/** The bytes reserved before the copied entries, for writing their count. */
const COUNT_ROOM_BYTES = 2;
const EMPTY = Buffer.alloc(0);
/** Memory for the writable copy of the entries, if the transaction cannot lend a buffer. */
const scratch = new Scratch();

export class InlineBytes {
  /** The entries lie in `buf[start, end)`. */
  buf: Buffer = EMPTY;
  start = 0;
  end = 0;
  /** The transaction that can lend a buffer for the writable copy of the entries. */
  lender: Pick<Transaction, "borrowBuffer"> | undefined = undefined;
  /** The entries can grow within `buf[#roomStart, #roomEnd)`. `#roomEnd` is 0 until the first change has copied them. */
  #roomStart = 0;
  #roomEnd = 0;

  /** Uses `buf[start, end)` as the entries, read-only. The first change will copy them. */
  protected show(buf: Buffer = EMPTY, start = 0, end = 0): void {
    this.buf = buf;
    this.start = start;
    this.end = end;
    this.#roomEnd = 0;
  }

  /** Returns the offset at which to write the entry count, directly before the entries. `sizeBytes` is the count's encoded size. */
  protected countOffset(sizeBytes: number): number {
    assert(this.#roomEnd > 0 && sizeBytes <= COUNT_ROOM_BYTES, "only changed entries get a new count");
    return this.start - sizeBytes;
  }

  /** Replaces `buf[from, to)` by a gap for the caller to fill. Returns the gap's offset in `buf`, which may be a new buffer. */
  protected splice(from: number, to: number, gapBytes: number): number {
    if (this.#roomEnd === 0) return this.#copyAround(from, to, gapBytes);
    const { buf, start, end } = this;
    const addedBytes = gapBytes - (to - from);
    if (addedBytes === 0) return from;
    if (from - start < end - to) {
      if (start - addedBytes < this.#roomStart) return this.#copyAround(from, to, gapBytes);
      if (from > start) buf.copyWithin(start - addedBytes, start, from);
      this.start = start - addedBytes;
      return from - addedBytes;
    }
    if (end + addedBytes > this.#roomEnd) return this.#copyAround(from, to, gapBytes);
    if (to < end) buf.copyWithin(to + addedBytes, to, end);
    this.end = end + addedBytes;
    return from;
  }

  #copyAround(from: number, to: number, gapBytes: number): number {
    const { buf, start, end } = this;
    const sizeBytes = from - start + gapBytes + end - to;
    this.#takeRoom(sizeBytes);
    this.start = (this.#roomStart + this.#roomEnd - sizeBytes) >> 1;
    const gap = copyRange(buf, start, from, this.buf, this.start);
    this.end = copyRange(buf, to, end, this.buf, gap + gapBytes);
    return gap;
  }

  #takeRoom(sizeBytes: number): void {
    const borrowed = this.lender?.borrowBuffer?.(COUNT_ROOM_BYTES + sizeBytes);
    if (borrowed !== undefined) {
      this.buf = borrowed;
      this.#roomStart = COUNT_ROOM_BYTES;
      this.#roomEnd = borrowed.length;
      return;
    }
    // The first copy has the exact size, because most commands make only one change.
    // If the entries outgrow it, the next copy gets spare room at both ends.
    const roomBytes = this.#roomEnd === 0 ? sizeBytes : 3 * sizeBytes;
    this.#roomStart = scratch.take(COUNT_ROOM_BYTES + roomBytes) + COUNT_ROOM_BYTES;
    this.#roomEnd = this.#roomStart + roomBytes;
    this.buf = scratch.buf;
  }
}
