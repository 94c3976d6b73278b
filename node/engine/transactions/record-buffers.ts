/**
 * A pool of scratch buffers in which commands edit inline collections, whose elements are stored in the record itself.
 * Allocating 10 kB for each write would cost more than the rest of the command.
 * All buffers return to the pool when the transaction ends, after the cache has copied the records.
 */

/** The size of each buffer. An inline collection starts in the middle, and has room to reach its maximum size at either end. */
const BUFFER_BYTES = 33 * 1024;
const MAX_BUFFERS = 16;

export class RecordBuffers {
  /** The buffer that was taken last. */
  last: Buffer | undefined = undefined;
  readonly #buffers: Buffer[] = [];
  #takenCount = 0;

  /** Returns a free buffer, or undefined if all are in use or `sizeBytes` exceeds their size. */
  take(sizeBytes: number): Buffer | undefined {
    if (sizeBytes > BUFFER_BYTES || this.#takenCount === MAX_BUFFERS) return undefined;
    if (this.#takenCount === this.#buffers.length) this.#buffers.push(Buffer.allocUnsafeSlow(BUFFER_BYTES));
    this.last = this.#buffers[this.#takenCount++];
    return this.last;
  }

  giveBackAll(): void {
    this.#takenCount = 0;
  }
}
