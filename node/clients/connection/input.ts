/**
 * Decides when a connection's socket is read. Reading pauses while the input buffer is full, and when large reads have used up
 * the turn's budget.
 */

import type { Turn } from "../../calls/scheduling/turn.ts";
import type { ClientSocket } from "./client-socket.ts";

/** A read of at least this size suggests that more input is waiting. */
const FULL_READ_BYTES = 32 * 1024;
/** FULL_READ_BYTES for TLS sockets, which deliver one record of at most 16 KiB at a time. */
const FULL_TLS_READ_BYTES = 8 * 1024;
/** The budget per turn for the large reads of all clients. Without it, the event loop would read 2 MiB from each socket. */
const TURN_UPLOAD_BYTES = 256 * 1024;

/** Shares the per-turn budget for large socket reads among all clients of a node. */
export class Uploads {
  readonly #turn: Turn;
  /**
   * The resume callbacks of paused clients, by table, at most one per client.
   * Tables are served round-robin, and a table's clients in arrival order.
   */
  readonly #waiting = new Map<number, (() => void)[]>();
  #turnBytes = 0;
  #isInTurn = false;

  constructor(turn: Turn) {
    this.#turn = turn;
  }

  /** Counts a large read. Returns whether its socket may still be read in this turn. */
  admits(sizeBytes: number): boolean {
    this.#joinTurn();
    this.#turnBytes += sizeBytes;
    return this.#turnBytes <= TURN_UPLOAD_BYTES;
  }

  wait(table: number, resume: () => void): void {
    this.#waiting.getOrInsertComputed(table, () => []).push(resume);
  }

  onTurnEnd(): void {
    this.#isInTurn = false;
    this.#turnBytes = 0;
    this.#resumeNext();
    if (this.#waiting.size > 0) this.#joinTurn();
  }

  /**
   * Resumes one of the paused clients, rotating among the tables. It is called once per turn.
   * The client gets at least two reads of 64 KiB before it can be paused again.
   */
  #resumeNext(): void {
    const [first] = this.#waiting;
    if (first === undefined) return;
    const [table, clients] = first;
    const resume = clients.shift();
    this.#waiting.delete(table);
    if (clients.length > 0) this.#waiting.set(table, clients);
    resume?.();
  }

  #joinTurn(): void {
    if (!this.#isInTurn) this.#turn.join(this);
    this.#isInTurn = true;
  }
}

export class Input {
  readonly #socket: ClientSocket;
  readonly #uploads: Uploads;
  readonly #isFull: () => boolean;
  readonly #fullReadBytes: number;
  #isWaiting = false;

  constructor(socket: ClientSocket, uploads: Uploads, isFull: () => boolean) {
    this.#socket = socket;
    this.#uploads = uploads;
    this.#isFull = isFull;
    this.#fullReadBytes = socket.encrypted ? FULL_TLS_READ_BYTES : FULL_READ_BYTES;
  }

  /** Whether the socket is paused and has unread input. */
  get isPending(): boolean {
    const socket = this.#socket;
    return socket.isPaused() && (socket.heldInputBytes ?? socket.readableLength ?? 0) > 0;
  }

  /** Pauses or resumes the socket, depending on whether more input can be accepted. */
  adjust(): void {
    if (this.#isWaiting || this.#isFull()) this.#socket.pause();
    else if (this.#socket.isPaused()) this.#socket.resume();
  }

  noteRead(sizeBytes: number, table: number): void {
    if (sizeBytes < this.#fullReadBytes || this.#uploads.admits(sizeBytes) || this.#isWaiting) return;
    this.#isWaiting = true;
    this.#socket.pause();
    this.#uploads.wait(table, () => {
      this.#isWaiting = false;
      this.adjust();
    });
  }
}
