/**
 * A send queue of messages whose payloads are lists of buffers. They are framed one part at a time, and only when the socket has
 * room. So a large message is never copied or checksummed in one go.
 */

import { assert } from "../base/assert.ts";
import { FRAME_HEADER_BYTES, type FrameWriter, MAX_MESSAGE_BYTES, messageKey } from "../wire/frame.ts";

export interface PiecedMessage {
  readonly type: number;
  readonly id: number;
  /** The payload. The sender must not modify these buffers. */
  readonly pieces: readonly Buffer[];
  /**
   * The link's running total of small-message bytes when this message was queued.
   * This message waits until that many are written, so it overtakes none of them.
   */
  readonly smallBytesBefore: number;
}

interface Waiting extends PiecedMessage {
  leftBytes: number;
  next: Waiting | undefined;
}

export class PieceQueue {
  /** The queued bytes, including one frame header per message. */
  sizeBytes = 0;
  #first: Waiting | undefined;
  #last: Waiting | undefined;
  /** Where the next part of the first message begins. */
  #pieceIndex = 0;
  #pieceOffset = 0;
  readonly #lastByKey = new Map<number, Waiting>();

  push({ type, id, pieces, smallBytesBefore }: PiecedMessage): void {
    let leftBytes = 0;
    for (const piece of pieces) leftBytes += piece.length;
    assert(leftBytes <= MAX_MESSAGE_BYTES, "a message is checked against the limit before it is sent");
    const message: Waiting = { type, id, pieces, smallBytesBefore, leftBytes, next: undefined };
    if (this.#last === undefined) this.#first = message;
    else this.#last.next = message;
    this.#last = message;
    this.#lastByKey.set(messageKey(type, id), message);
    this.sizeBytes += FRAME_HEADER_BYTES + leftBytes;
  }

  /** Whether a message of this type and id waits, wholly or in part. */
  has(type: number, id: number): boolean {
    return this.#lastByKey.has(messageKey(type, id));
  }

  /** Whether the first message may be written, which requires that all small messages before it have been written. */
  isReady(smallBytesWritten: number): boolean {
    return this.#first !== undefined && this.#first.smallBytesBefore <= smallBytesWritten;
  }

  /** The unwritten bytes of the first message's payload. */
  get firstBytes(): number {
    return this.#first?.leftBytes ?? 0;
  }

  /** Moves the next frames from the queue into `out`. Stops once `out` holds `partBytes`, or no message `isReady`. */
  takeFrames(out: FrameWriter, smallBytesWritten: number, partBytes: number): void {
    while (out.length < partBytes && this.isReady(smallBytesWritten)) this.takeFrame(out, partBytes);
  }

  /** Moves up to `partBytes` of the first message into `out`, as one frame. Returns true if that has completed the message. */
  takeFrame(out: FrameWriter, partBytes: number): boolean {
    const message = this.#first as Waiting;
    const sizeBytes = Math.min(partBytes, message.leftBytes);
    out.beginFrame(message.type, message.id);
    this.#copy(message.pieces, out, sizeBytes);
    message.leftBytes -= sizeBytes;
    this.sizeBytes -= sizeBytes;
    if (message.leftBytes > 0) {
      out.endPart();
      return false;
    }
    out.endFrame();
    this.#removeFirst(message);
    return true;
  }

  clear(): void {
    while (this.#first !== undefined) this.#removeFirst(this.#first);
  }

  #copy(pieces: readonly Buffer[], out: FrameWriter, sizeBytes: number): void {
    for (let leftBytes = sizeBytes; leftBytes > 0;) {
      const piece = pieces[this.#pieceIndex] as Buffer;
      const end = Math.min(piece.length, this.#pieceOffset + leftBytes);
      out.raw(piece, this.#pieceOffset, end);
      leftBytes -= end - this.#pieceOffset;
      this.#pieceOffset = end < piece.length ? end : 0;
      if (end === piece.length) this.#pieceIndex++;
    }
  }

  #removeFirst(message: Waiting): void {
    const key = messageKey(message.type, message.id);
    if (this.#lastByKey.get(key) === message) this.#lastByKey.delete(key);
    this.sizeBytes -= FRAME_HEADER_BYTES + message.leftBytes;
    this.#first = message.next;
    if (this.#first === undefined) this.#last = undefined;
    this.#pieceIndex = 0;
    this.#pieceOffset = 0;
  }
}
