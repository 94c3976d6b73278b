/**
 * Packs a slot's log entries into pieces of bounded size, one for each call of `StandbySlot.stage`.
 * Each entry is encoded as a big-endian u32 length and its body, and may span pieces.
 */

import { MAX_PIECE_BYTES } from "../../../node/shard/standby/standby-slot.ts";

const LENGTH_BYTES = 4;
const EMPTY = Buffer.alloc(0);

export class PieceCutter {
  /** The buffer of the current piece. It grows on demand, because most slots have few entries in a cut. */
  #piece: Buffer = EMPTY;
  #sizeBytes = 0;

  /** Appends one log entry to the current piece, and yields each piece that becomes full. */
  *add(body: Buffer): Generator<Buffer> {
    const length = Buffer.allocUnsafe(LENGTH_BYTES);
    length.writeUInt32BE(body.length);
    for (const bytes of [length, body]) {
      for (let offset = 0; offset < bytes.length;) {
        if (this.#sizeBytes === MAX_PIECE_BYTES) yield this.take();
        this.#reserve(bytes.length - offset);
        const copiedBytes = bytes.copy(this.#piece, this.#sizeBytes, offset);
        this.#sizeBytes += copiedBytes;
        offset += copiedBytes;
      }
    }
  }

  /** Returns the current piece, even if it is not full, and starts a new one. The caller owns the returned buffer. */
  take(): Buffer {
    const piece = this.#piece.subarray(0, this.#sizeBytes);
    this.#piece = EMPTY;
    this.#sizeBytes = 0;
    return piece;
  }

  #reserve(moreBytes: number): void {
    const neededBytes = Math.min(MAX_PIECE_BYTES, this.#sizeBytes + moreBytes);
    if (neededBytes <= this.#piece.length) return;
    const grown = Buffer.allocUnsafe(Math.min(MAX_PIECE_BYTES, 2 * neededBytes));
    this.#piece.copy(grown, 0, 0, this.#sizeBytes);
    this.#piece = grown;
  }
}
