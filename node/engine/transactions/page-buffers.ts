/**
 * Buffers for the pages that a transaction edits. They are all given back at its end, when the cache has copied what
 * was written: a new buffer for each edited page took a third of the time of LPUSH.
 */

import { LEAF_MAX_BYTES } from "../trees/page.ts";

/** Pages that most commands stay below; the buffers are kept, usually 256 KiB. */
const MAX_KEPT_BUFFERS = 64;
/**
 * A write of a thousand members edits two thousand pages. So many more buffers, 16 MiB, are used again until the garbage
 * collector takes them. Further pages get buffers of their own.
 */
const MAX_SPARE_BUFFERS = 4096;
/** The page of a write buffer is often longer than a leaf. */
const LONG_BYTES = 2 * LEAF_MAX_BYTES;

export class PageBuffers {
  readonly #kept: Buffer[] = [];
  /** Held only while a transaction uses them. */
  #spare: Buffer[] | undefined;
  #lastSpare: WeakRef<Buffer[]> | undefined;
  #taken = 0;

  /** A buffer of at least `sizeBytes`, with anything in it. */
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
