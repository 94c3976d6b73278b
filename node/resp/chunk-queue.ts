/** A FIFO queue of bytes. They are packed into fixed-size blocks, so that neither tiny chunks nor a long queue cost extra memory. */

const BLOCK_BYTES = 64 * 1024;

export class ChunkQueue {
  sizeBytes = 0;
  readonly #blocks: Buffer[] = [];
  /** How much of the last block is filled. */
  #lastBytes = BLOCK_BYTES;

  /** Copies the chunk. */
  push(chunk: Buffer): void {
    this.sizeBytes += chunk.length;
    for (let at = 0; at < chunk.length;) {
      if (this.#lastBytes === BLOCK_BYTES) {
        this.#blocks.push(Buffer.allocUnsafeSlow(BLOCK_BYTES));
        this.#lastBytes = 0;
      }
      const copiedBytes = chunk.copy(this.#blocks.at(-1) as Buffer, this.#lastBytes, at);
      this.#lastBytes += copiedBytes;
      at += copiedBytes;
    }
  }

  /** Removes and returns the oldest block. The queue never writes to it again. */
  shift(): Buffer | undefined {
    let block = this.#blocks.shift();
    if (block === undefined) return undefined;
    if (this.#blocks.length === 0) {
      block = block.subarray(0, this.#lastBytes);
      this.#lastBytes = BLOCK_BYTES;
    }
    this.sizeBytes -= block.length;
    return block;
  }
}
