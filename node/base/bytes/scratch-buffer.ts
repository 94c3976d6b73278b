/**
 * A reusable buffer for temporary data. It caches one `subarray` view for each short length, because creating a view costs more
 * than copying a short key.
 */

const MAX_KEPT_BYTES = 512;

export class ScratchBuffer {
  readonly whole: Buffer;
  readonly #views = new Array<Buffer | undefined>(MAX_KEPT_BYTES).fill(undefined);

  constructor(sizeBytes: number) {
    this.whole = Buffer.allocUnsafeSlow(sizeBytes);
  }

  /** Returns a view of the first `sizeBytes` bytes, or a new buffer if the scratch buffer is too small. */
  first(sizeBytes: number): Buffer {
    if (sizeBytes > this.whole.length) return Buffer.allocUnsafe(sizeBytes);
    if (sizeBytes >= MAX_KEPT_BYTES) return this.whole.subarray(0, sizeBytes);
    this.#views[sizeBytes] ??= this.whole.subarray(0, sizeBytes);
    return this.#views[sizeBytes];
  }
}
