/**
 * A pool of buffers for the pages that a transaction edits.
 * All are returned when the transaction ends and the cache has copied its writes.
 * Allocating a buffer for each edited page would take a third of the time of LPUSH.
 */

import { LEAF_MAX_BYTES } from "../trees/page.ts";

/** The number of buffers that are kept permanently, usually 256 KiB in total. Most commands edit fewer pages. */
const MAX_KEPT_BUFFERS = 64;
/**
 * The most extra buffers (16 MiB) that are pooled for large commands.
 * For example, writing a thousand members edits two thousand pages.
 * They are held through a WeakRef, so a GC can free them between transactions. Any further buffers are not pooled.
 */
const MAX_SPARE_BUFFERS = 4096;
/** The size of a pooled buffer for a page that exceeds LEAF_MAX_BYTES, as the pages of write buffers often do. */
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

  /** Returns all buffers to the pool. The buffers from earlier calls of `take` must no longer be used. */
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
