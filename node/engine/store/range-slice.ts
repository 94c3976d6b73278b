/** Packs the results of range reads into buffers. A slice needs no object per entry, and can be transferred between threads. */

import { copyRange } from "../../base/bytes/bytes.ts";
import { bufferOf, type Chunks } from "./packed-batch.ts";
import type { RangeRead, RangeSlice } from "./store.ts";

const FIRST_BYTES = 4096;
const FIRST_BOUNDS = 256;

export interface PackedSlices {
  /** Two buffers: the keys and values of all slices, and their offsets (`RangeSlice.bounds`). */
  readonly chunks: Chunks;
  /** The record count of each slice. */
  readonly counts: readonly number[];
  readonly areEnds: readonly boolean[];
}

export class SlicePacker {
  #bytes = Buffer.allocUnsafeSlow(FIRST_BYTES);
  #bounds = new Int32Array(FIRST_BOUNDS);
  #length = 0;
  #boundCount = 1;
  /** The start of the slice that is being filled. */
  #start = 0;
  #count = 0;
  readonly #counts: number[] = [];
  readonly #areEnds: boolean[] = [];

  /** Appends an entry to the current slice. Returns false once the slice has reached `limit` or `maxBytes`. */
  add(key: Buffer, value: Buffer, { limit, maxBytes }: Pick<RangeRead, "limit" | "maxBytes">): boolean {
    this.#reserve(key.length + value.length);
    for (const part of [key, value]) {
      this.#length = copyRange(part, 0, part.length, this.#bytes, this.#length);
      this.#bounds[this.#boundCount++] = this.#length;
    }
    return ++this.#count < limit && this.#length - this.#start < maxBytes;
  }

  endSlice(isEnd: boolean): void {
    this.#counts.push(this.#count);
    this.#areEnds.push(isEnd);
    this.#start = this.#length;
    this.#count = 0;
  }

  take(): PackedSlices {
    const chunks = [new Uint8Array(this.#bytes.buffer, 0, this.#length), new Uint8Array(this.#bounds.buffer)];
    return { chunks, counts: this.#counts, areEnds: this.#areEnds };
  }

  #reserve(sizeBytes: number): void {
    if (this.#length + sizeBytes > this.#bytes.length) {
      const larger = Buffer.allocUnsafeSlow(2 * (this.#length + sizeBytes));
      this.#bytes.copy(larger, 0, 0, this.#length);
      this.#bytes = larger;
    }
    if (this.#boundCount + 2 > this.#bounds.length) {
      const larger = new Int32Array(2 * this.#bounds.length);
      larger.set(this.#bounds);
      this.#bounds = larger;
    }
  }
}

export function unpackSlices({ chunks, counts, areEnds }: PackedSlices): RangeSlice[] {
  const buf = bufferOf(chunks[0] as Uint8Array);
  const bounds = new Int32Array((chunks[1] as Uint8Array).buffer);
  let end = 0;
  return counts.map((count, i) => {
    const start = end;
    end += 2 * count;
    return { buf, bounds: bounds.subarray(start, end + 1), count, isEnd: areEnds[i] === true };
  });
}

export function sliceKey({ buf, bounds }: RangeSlice, position: number): Buffer {
  return buf.subarray(bounds[2 * position], bounds[2 * position + 1]);
}

/** Returns the total size of the slice's keys and values. */
export function sliceBytes({ bounds, count }: RangeSlice): number {
  return (bounds[2 * count] as number) - (bounds[0] as number);
}
