/**
 * A pool of buffers for the pages that a transaction edits. All are returned when the transaction ends and the cache has copied
 * its writes.
 * Allocating a buffer for each edited page would take a third of the time of LPUSH.
 */

import { LEAF_MAX_BYTES } from "../trees/page.ts";

/** The number of buffers that are kept permanently, usually 256 KiB in total. Most commands edit fewer pages. */
const MAX_KEPT_BUFFERS = 64;
/**
 * The number of additional buffers (16 MiB) that are held weakly, and reused until a GC frees them.
 * A write of a thousand members edits two thousand pages.
 * Beyond this number, each page gets a new buffer.
 */
const MAX_SPARE_BUFFERS = 4096;
/** The size of the larger pooled buffers. The page of a tree's write buffer is often longer than a leaf. */
const LONG_BYTES = 2 * LEAF_MAX_BYTES;

export class PageBuffers {
  readonly #kept: Buffer[] = [];
  /** A strong reference to the spare buffers, held only while a transaction uses them. */
  #spare: Buffer[] | undefined;
  #lastSpare: WeakRef<Buffer[]> | undefined;
  #taken = 0;

  /** Returns an uninitialized buffer of at least `sizeBytes`. */
  take(sizeBytes: number): Buffer {
    if (sizeBytes > LONG_BYTES || this.#taken === MAX_KEPT_BUFFERS + MAX_SPARE_BUFFERS)
      return Buffer.allocUnsafeSlow(sizeBytes);
    const index = this.#taken++;
    return index < MAX_KEPT_BUFFERS
      ? bufferAt(this.#kept, index, sizeBytes)
      : bufferAt(this.#findSpare(), index - MAX_KEPT_BUFFERS, sizeBytes);
  }

  /** Ends the use of all buffers that were taken. */
  giveBackAll(): void {
    this.#taken = 0;
    this.#spare = undefined;
  }

  #findSpare(): Buffer[] {
    this.#spare ??= this.#lastSpare?.deref();
    if (this.#spare === undefined) {
      this.#spare = [];
      this.#lastSpare = new WeakRef(this.#spare);
    }
    return this.#spare;
  }
}

function bufferAt(buffers: Buffer[], index: number, sizeBytes: number): Buffer {
  if (index === buffers.length || (buffers[index] as Buffer).length < sizeBytes) {
    buffers[index] = Buffer.allocUnsafeSlow(sizeBytes > LEAF_MAX_BYTES ? LONG_BYTES : LEAF_MAX_BYTES);
  }
  return buffers[index] as Buffer;
}
