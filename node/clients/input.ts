/** When one connection's socket is read: not while its input has no room, and not beyond a turn's share of uploads. */

import type { Socket } from "node:net";
import type { Turn } from "../calls/turn.ts";

/** A read of this size says that the client has sent more. */
const FULL_READ_BYTES = 32 * 1024;
/** What such reads of all clients may bring in a turn. The event loop would read 2 MiB from each socket. */
const TURN_UPLOAD_BYTES = 2 * 1024 * 1024;

export class Input {
  readonly #socket: Socket;
  readonly #turn: Turn;
  readonly #isFull: () => boolean;

  constructor(socket: Socket, turn: Turn, isFull: () => boolean) {
    this.#socket = socket;
    this.#turn = turn;
    this.#isFull = isFull;
  }

  /** Reads on, or stops reading, as there is room. */
  adjust(): void {
    if (this.#isFull()) this.#socket.pause();
    else if (this.#socket.isPaused()) this.#socket.resume();
  }

  noteRead(sizeBytes: number): void {
    if (sizeBytes < FULL_READ_BYTES) return;
    const turn = this.#turn;
    turn.schedule();
    turn.uploadedBytes += sizeBytes;
    if (turn.uploadedBytes <= TURN_UPLOAD_BYTES) return;
    this.#socket.pause();
    turn.atEnd(() => this.adjust());
  }
}
