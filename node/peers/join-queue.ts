/**
 * Reassembles ("joins") received multi-frame messages into single buffers, one piece per step and in FIFO order.
 * Later messages that must not overtake them wait in the same queue.
 */

import { noteValues } from "../base/network/large-reads.ts";
import { FRAME_HEADER_BYTES, type ReceivedMessage } from "../wire/frame.ts";
import { isBulk, MESSAGES } from "../wire/messages.ts";

/** While a multi-frame message is being reassembled, the link stops reading once this many bytes are queued behind it. */
const MAX_WAITING_BYTES = 16 * 1024 * 1024;
const MAX_WAITING_MESSAGES = 4096;

interface Waiting {
  readonly type: number;
  readonly id: number;
  /** The pieces that remain to be copied, in reverse order. */
  readonly pieces: Buffer[];
  readonly sizeBytes: number;
}

export class JoinQueue {
  #waiting: Waiting[] = [];
  #sizeBytes = 0;
  #joined: Buffer | undefined;
  #joinedBytes = 0;

  get isEmpty(): boolean {
    return this.#waiting.length === 0;
  }

  /**
   * Whether the link may read more messages. Reading stops if the queue is full, or if its last message must not be overtaken.
   * A large Forward may be overtaken, because the sender has made sure that its order does not matter.
   */
  get hasRoom(): boolean {
    const waiting = this.#waiting;
    if (waiting.length === 0) return true;
    const behindBytes = this.#sizeBytes - (waiting[0] as Waiting).sizeBytes;
    const isFull = behindBytes >= MAX_WAITING_BYTES || waiting.length >= MAX_WAITING_MESSAGES;
    const { type } = waiting.at(-1) as Waiting;
    return !isFull && (this.holds(type) || type === MESSAGES.forward.type);
  }

  /**
   * Whether a message of this type must wait behind the queued messages, even if it arrived in a single frame.
   * Bulk messages must stay in order, and a Cancel must not overtake the Forward that it cancels.
   */
  holds(type: number): boolean {
    return this.#waiting.length > 0 && (isBulk(type) || type === MESSAGES.cancel.type);
  }

  /** The number of bytes that the next `step` processes. */
  get stepBytes(): number {
    return FRAME_HEADER_BYTES + (this.#waiting[0]?.pieces.at(-1)?.length ?? 0);
  }

  push(message: ReceivedMessage): void {
    const pieces = message.pieces?.toReversed() ?? [message.buf.subarray(message.start, message.end)];
    const sizeBytes = pieces.reduce((sum, piece) => sum + piece.length, 0);
    this.#waiting.push({ type: message.type, id: message.id, pieces, sizeBytes });
    this.#sizeBytes += sizeBytes;
  }

  /**
   * Copies the next piece of the oldest queued message into one contiguous buffer.
   * Returns the message after its last piece, and undefined before that. The queue must not be empty.
   */
  step(): ReceivedMessage | undefined {
    const { type, id, pieces, sizeBytes } = this.#waiting[0] as Waiting;
    const piece = pieces.pop() as Buffer;
    if (pieces.length > 0) this.#joined ??= Buffer.allocUnsafeSlow(sizeBytes);
    if (this.#joined !== undefined) {
      this.#joinedBytes += piece.copy(this.#joined, this.#joinedBytes);
      noteValues(piece.length);
    }
    if (pieces.length > 0) return undefined;
    const buf = this.#joined ?? piece;
    this.#waiting.shift();
    this.#sizeBytes -= sizeBytes;
    this.#joined = undefined;
    this.#joinedBytes = 0;
    return { type, id, buf, start: 0, end: sizeBytes, pieces: undefined };
  }
}
