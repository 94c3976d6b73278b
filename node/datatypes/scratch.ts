/**
 * A bump allocator for small results that a command passes to its transaction, such as the digits of INCR. Those bytes must stay
 * unchanged until the transaction ends. A range is never reused, so the allocator need not track transactions.
 * When a block is full, it starts a new one and leaves the old one to the garbage collector.
 */

import { copyRange } from "../base/bytes/bytes.ts";

/** The block size: large enough that allocations are rare, and small enough that a retained range pins little memory. */
const BLOCK_BYTES = 16 * 1024;

export class Scratch {
  /** The block that the last `take` pointed into. */
  buf: Buffer = Buffer.allocUnsafeSlow(BLOCK_BYTES);
  #used = 0;

  /** Allocates `sizeBytes`, and returns their offset in `buf`. Read `buf` after the call, because it may be a new block. */
  take(sizeBytes: number): number {
    if (this.#used + sizeBytes > this.buf.length) {
      this.buf = Buffer.allocUnsafeSlow(Math.max(BLOCK_BYTES, sizeBytes));
      this.#used = 0;
    }
    const start = this.#used;
    this.#used += sizeBytes;
    return start;
  }

  /** Copies `from[start, end)` into newly allocated room, and returns its offset in `buf`. */
  keep(from: Buffer, start: number, end: number): number {
    const at = this.take(end - start);
    copyRange(from, start, end, this.buf, at);
    return at;
  }
}
