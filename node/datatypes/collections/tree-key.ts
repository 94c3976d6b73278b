/** A reusable buffer for building the keys of a tree. A buffer that grew for a large key is dropped at the next use. */

const KEPT_BYTES = 4096;

export class TreeKey {
  buf: Buffer = Buffer.allocUnsafeSlow(KEPT_BYTES);
  /** The key lies in `buf[0, end)`. */
  end = 0;

  /** Makes room for a key of `sizeBytes`. The previous content of `buf` may be lost. */
  reserve(sizeBytes: number): void {
    if (sizeBytes > KEPT_BYTES || this.buf.length > KEPT_BYTES) {
      this.buf = Buffer.allocUnsafeSlow(Math.max(KEPT_BYTES, sizeBytes));
    }
    this.end = sizeBytes;
  }
}
