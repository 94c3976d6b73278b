/**
 * A queue of records in shared memory, with one writing thread and one reading thread. Neither ever waits for the other.
 *
 * Layout, in 32-bit words of the machine's byte order
 *   ring   = head, 3 × 64 bytes (written position, read position, request for room), then records
 *   record = id, kind << 24 | size, `size` bytes, padding to a multiple of 8
 * A record never wraps around: a filler of kind 0 takes the rest of the ring instead. Positions count bytes modulo 2^32.
 *
 * Invariants
 * 1. The reader sees records in the order of writing, and only after `publish`.
 * 2. A writer that finds the ring full sets WANTS_ROOM. The reader sees that flag after it has freed space.
 */

import { assert } from "../../base/assert.ts";

/**
 * The positions of the ring's header fields, as indexes into an Int32Array.
 * They are 64 bytes apart, so that each has its own CPU cache line.
 */
const WRITTEN = 0;
const READ = 16;
const WANTS_ROOM = 32;
const HEAD_BYTES = 192;
const RECORD_HEAD_BYTES = 8;
const FILLER = 0;
const SIZE_BITS = 24;
const SIZE_MASK = 2 ** SIZE_BITS - 1;

export const NO_ROOM = -1;

/** One record. It is valid only during the call that receives it. */
export interface RingRecord {
  kind: number;
  id: number;
  readonly buf: Buffer;
  start: number;
  end: number;
}

/** @param capacityBytes a power of two. */
export function createRingMemory(capacityBytes: number): SharedArrayBuffer {
  const isPowerOfTwo = (capacityBytes & (capacityBytes - 1)) === 0;
  assert(isPowerOfTwo && capacityBytes <= 2 ** SIZE_BITS, "a ring's capacity is a power of two up to 16 MiB");
  return new SharedArrayBuffer(HEAD_BYTES + capacityBytes);
}

function recordBytes(sizeBytes: number): number {
  return (RECORD_HEAD_BYTES + sizeBytes + 7) & ~7;
}

export class RingWriter {
  readonly buf: Buffer;
  readonly #head: Int32Array;
  readonly #words: Int32Array;
  readonly #capacityBytes: number;
  #position: number;
  #published: number;
  /** A cached copy of the reader's position in shared memory. The reader may have advanced since. */
  #read: number;

  constructor(memory: SharedArrayBuffer) {
    this.buf = Buffer.from(memory, HEAD_BYTES);
    this.#head = new Int32Array(memory, 0, HEAD_BYTES / 4);
    this.#words = new Int32Array(memory, HEAD_BYTES);
    this.#capacityBytes = this.buf.length;
    this.#position = Atomics.load(this.#head, WRITTEN);
    this.#published = this.#position;
    this.#read = Atomics.load(this.#head, READ);
  }

  /**
   * Adds a record, and returns where in `buf` the caller must put its bytes, or NO_ROOM.
   * @param kind 1 to 127.
   */
  add(kind: number, id: number, sizeBytes: number): number {
    const neededBytes = recordBytes(sizeBytes);
    assert(2 * neededBytes <= this.#capacityBytes, "a record takes at most half of its ring");
    let at = this.#position & (this.#capacityBytes - 1);
    const fillerBytes = at + neededBytes > this.#capacityBytes ? this.#capacityBytes - at : 0;
    if (!this.#findRoom(fillerBytes + neededBytes)) return NO_ROOM;
    if (fillerBytes > 0) {
      this.#words[(at >> 2) + 1] = (FILLER << SIZE_BITS) | (fillerBytes - RECORD_HEAD_BYTES);
      at = 0;
    }
    this.#words[at >> 2] = id;
    this.#words[(at >> 2) + 1] = (kind << SIZE_BITS) | sizeBytes;
    this.#position = (this.#position + fillerBytes + neededBytes) | 0;
    return at + RECORD_HEAD_BYTES;
  }

  /** Shows the new records to the reader. False if there were none. */
  publish(): boolean {
    if (this.#published === this.#position) return false;
    this.#published = this.#position;
    Atomics.store(this.#head, WRITTEN, this.#position);
    return true;
  }

  #findRoom(sizeBytes: number): boolean {
    if (this.#fits(sizeBytes)) return true;
    this.#read = Atomics.load(this.#head, READ);
    if (this.#fits(sizeBytes)) return true;
    Atomics.store(this.#head, WANTS_ROOM, 1);
    // Check for room once more. If the reader freed space just before WANTS_ROOM was set, it has missed the flag and will not
    // wake this thread.
    this.#read = Atomics.load(this.#head, READ);
    return this.#fits(sizeBytes);
  }

  #fits(sizeBytes: number): boolean {
    return ((this.#position - this.#read) | 0) + sizeBytes <= this.#capacityBytes;
  }
}

export class RingReader {
  readonly #head: Int32Array;
  readonly #words: Int32Array;
  readonly #record: RingRecord;
  #position: number;

  constructor(memory: SharedArrayBuffer) {
    this.#head = new Int32Array(memory, 0, HEAD_BYTES / 4);
    this.#words = new Int32Array(memory, HEAD_BYTES);
    this.#record = { kind: FILLER, id: 0, buf: Buffer.from(memory, HEAD_BYTES), start: 0, end: 0 };
    this.#position = Atomics.load(this.#head, READ);
  }

  /**
   * Passes each published record to `take`, and then frees their space.
   * Returns whether the writer is waiting for space and must be woken.
   */
  read(take: (record: RingRecord) => void): boolean {
    const written = Atomics.load(this.#head, WRITTEN);
    if (written === this.#position) return false;
    const record = this.#record;
    const mask = record.buf.length - 1;
    while (this.#position !== written) {
      const at = this.#position & mask;
      const word = this.#words[(at >> 2) + 1] as number;
      record.kind = word >>> SIZE_BITS;
      record.id = this.#words[at >> 2] as number;
      record.start = at + RECORD_HEAD_BYTES;
      record.end = record.start + (word & SIZE_MASK);
      this.#position = (this.#position + recordBytes(word & SIZE_MASK)) | 0;
      if (record.kind !== FILLER) take(record);
    }
    Atomics.store(this.#head, READ, written);
    return Atomics.exchange(this.#head, WANTS_ROOM, 0) === 1;
  }
}
