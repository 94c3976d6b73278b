/**
 * The receiving half of a link. It turns the socket's chunks into messages, and limits the work per event-loop turn.
 * Messages are delivered in the order in which they finish arriving, with one exception.
 * A multi-frame message can be overtaken while its frames are being copied into one buffer (join-queue.ts).
 */

import type { Socket } from "node:net";
import type { Clock } from "../base/clock.ts";
import { messageOf } from "../base/errors.ts";
import { noteChunk } from "../base/network/large-reads.ts";
import { FrameReader, MAX_FRAME_PAYLOAD_BYTES, type ReceivedMessage } from "../wire/frame.ts";
import { MAX_HANDSHAKE_PAYLOAD_BYTES } from "../wire/handshake-messages.ts";
import { isProtocolError } from "./inbound-table.ts";
import { JoinQueue } from "./join-queue.ts";

/**
 * The most bytes that a link reads in one event-loop turn.
 * Reassembling multi-frame messages has a separate budget of the same size.
 */
export const TURN_READ_BYTES = 1024 * 1024;
/** The time limit for reading in one turn. A byte limit is not enough, because small messages cost far more per byte. */
const TURN_READ_MS = 3;
/**
 * Only chunks of at least this size (one TLS record) count against a turn's read limits.
 * A shorter chunk means that the socket has no more data anyway.
 */
const FULL_CHUNK_BYTES = 16 * 1024;

export interface MessageTaker {
  /** Whether the consumer accepts messages now. After returning false, it must call `readOn` when it may be ready again. */
  isTaking(): boolean;
  /** Whether a multi-frame message of this type is delivered in pieces instead of being joined. */
  takesPieces(type: number): boolean;
  take(message: ReceivedMessage): void;
  /** Called when the peer has violated the protocol. */
  onFault(reason: string): void;
}

export class LinkReader {
  readonly #socket: Socket;
  readonly #clock: Clock;
  readonly #taker: MessageTaker;
  readonly #frames = new FrameReader();
  readonly #joins = new JoinQueue();
  #isPaused = false;
  #isReading = false;
  #isTurnScheduled = false;
  #turnBytes = 0;
  #turnMs = 0;

  constructor(socket: Socket, clock: Clock, taker: MessageTaker) {
    this.#socket = socket;
    this.#clock = clock;
    this.#taker = taker;
    this.#frames.maxPayloadBytes = MAX_HANDSHAKE_PAYLOAD_BYTES;
  }

  /** Whether this side has stopped reading from the socket. */
  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** Called after the handshake. Lifts the handshake's small limit on the frame size. */
  open(): void {
    this.#frames.maxPayloadBytes = MAX_FRAME_PAYLOAD_BYTES;
  }

  /** Takes the next bytes of the socket. */
  push(chunk: Buffer): void {
    this.#frames.push(chunk);
    if (chunk.length < FULL_CHUNK_BYTES) {
      this.readOn();
      return;
    }
    const startMs = this.#clock.monotonicMs();
    this.readOn();
    noteChunk(chunk);
    this.#turnMs += this.#clock.monotonicMs() - startMs;
    this.#turnBytes += chunk.length;
    this.#scheduleTurn();
    if (this.#isTurnSpent()) this.#setPaused(true);
  }

  /**
   * Delivers the buffered messages to the consumer. Resumes reading the socket if the consumer took them all and this turn's read
   * budget is not used up.
   */
  readOn(): void {
    if (this.#isReading) return;
    this.#isReading = true;
    try {
      this.#setPaused(!this.#readFrames() || this.#isTurnSpent());
      if (!this.#joins.isEmpty && this.#taker.isTaking()) this.#scheduleTurn();
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#isReading = false;
    }
  }

  /**
   * Delivers all remaining messages at once, after the socket has ended or failed.
   * The work is bounded: only a few buffered chunks and the JoinQueue are left.
   */
  readRest(): void {
    if (this.#isReading) return;
    this.#isReading = true;
    // Remove the listeners, because `socket.read()` also emits each chunk as a `data` event.
    this.#socket.removeAllListeners("data");
    try {
      while (this.#taker.isTaking()) {
        const isChunkRead = this.#readFrames();
        if (!this.#joins.isEmpty) this.#join();
        else if (isChunkRead) {
          const chunk: Buffer | null = this.#socket.readableLength > 0 ? this.#socket.read() : null;
          if (chunk === null) return;
          this.#frames.push(chunk);
        }
      }
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#isReading = false;
    }
  }

  /** Processes the buffered frames. Returns true if the current chunk was consumed completely. */
  #readFrames(): boolean {
    const frames = this.#frames;
    const joins = this.#joins;
    const taker = this.#taker;
    while (taker.isTaking() && joins.hasRoom) {
      if (!frames.next()) return true;
      const mustJoin = frames.pieces !== undefined && !taker.takesPieces(frames.type);
      if (mustJoin || joins.holds(frames.type)) joins.push(frames);
      else taker.take(frames);
    }
    return false;
  }

  #join(): void {
    const joins = this.#joins;
    const endMs = this.#clock.monotonicMs() + TURN_READ_MS;
    for (let bytes = 0; bytes < TURN_READ_BYTES && !joins.isEmpty && this.#taker.isTaking();) {
      bytes += joins.stepBytes;
      const message = joins.step();
      if (message !== undefined) this.#taker.take(message);
      if (this.#clock.monotonicMs() >= endMs) return;
    }
  }

  #isTurnSpent(): boolean {
    return this.#turnBytes >= TURN_READ_BYTES || this.#turnMs >= TURN_READ_MS;
  }

  #scheduleTurn(): void {
    if (this.#isTurnScheduled) return;
    this.#isTurnScheduled = true;
    setImmediate(this.#beginTurn);
  }

  readonly #beginTurn = (): void => {
    this.#isTurnScheduled = false;
    this.#turnBytes = 0;
    this.#turnMs = 0;
    this.#isReading = true;
    try {
      if (!this.#joins.isEmpty) this.#join();
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#isReading = false;
    }
    this.readOn();
  };

  #setPaused(isPaused: boolean): void {
    if (isPaused === this.#isPaused) return;
    this.#isPaused = isPaused;
    if (isPaused) this.#socket.pause();
    else this.#socket.resume();
  }

  #fail(error: unknown): void {
    if (!isProtocolError(error)) throw error;
    this.#taker.onFault(messageOf(error));
  }
}
