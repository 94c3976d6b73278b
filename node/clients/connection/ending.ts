/**
 * How a connection ends: the client sends no more or closes its socket, or the node drains.
 * What the client has asked for is answered first. A blocking command that waits for data is given up.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import { isDataRead } from "../../calls/slot-call.ts";
import { isNilReply } from "../../resp/reply-scan.ts";
import type { Client } from "../client.ts";
import type { PendingReply } from "../state/reply-queue.ts";
import type { ClientSocket } from "./client-socket.ts";
import type { CommandSource } from "./command-source.ts";
import type { Output } from "./output.ts";

/** Writes that a client sent before it closed are still executed, if they are at most one read and begin within this time. */
const ORPHAN_BYTES = 64 * 1024;
const ORPHAN_MS = 5_000;

interface EndingConnection extends Client {
  readonly isClosed: boolean;
  /** No more input will be executed. */
  onInputEnd(): void;
  /** Frees all that the connection holds. */
  release(): void;
}

interface ConnectionParts {
  readonly socket: ClientSocket;
  readonly source: CommandSource;
  readonly output: Output;
}

export class Ending {
  hasEnded = false;
  /** The connection is to close at a moment when nothing is unanswered. */
  isDraining = false;
  /** The place of the reply to the last command that stalled the connection, until that is sent. */
  stalledPlace: PendingReply | undefined;
  readonly #connection: EndingConnection;
  readonly #parts: ConnectionParts;
  readonly #clock: Clock;
  /** How the blocking command is being ended. */
  #leaving: "ended" | "silently" | undefined;
  /** Set once the socket is closed while commands are left: it ends them in any case. */
  #orphanTimer: Timer | undefined;
  #endTimer: Timer | undefined;

  constructor(connection: EndingConnection, parts: ConnectionParts, clock: Clock) {
    this.#connection = connection;
    this.#parts = parts;
    this.#clock = clock;
  }

  get isLeaving(): boolean {
    return this.#leaving !== undefined;
  }

  endInput(): void {
    this.hasEnded = true;
    if (this.#connection.isClosed) return;
    this.#connection.session.endWaits();
    this.leaveBlocked();
    this.#connection.onInputEnd();
  }

  endInputAfter(delayMs: number): void {
    this.#endTimer ??= this.#clock.after(delayMs, () => this.endInput());
  }

  drainIfAnswered(): void {
    if (this.isDraining && !this.hasEnded && (this.#isAnswered || this.#connection.blocking?.isBlocked))
      this.endInput();
  }

  onSocketEnd(): void {
    this.#noteGivenUp();
    this.#connection.session.lane.abandonReads();
    this.endInput();
  }

  /**
   * A client that closes without reading resets the connection, perhaps while the rest of its pipeline waits its turn.
   * @param isOutputFull its commands were waiting for it to read.
   */
  onSocketClose(isOutputFull: boolean): void {
    const connection = this.#connection;
    const { source, output } = this.#parts;
    this.#noteGivenUp();
    if (this.#isAnswered || source.decoder.bufferedBytes > ORPHAN_BYTES || connection.isClosed || isOutputFull) {
      connection.release();
      return;
    }
    source.skipsReads = true;
    this.#releaseLater();
    output.discard();
    this.endInput();
    connection.session.lane.cancel(({ call }) => isDataRead(call));
  }

  /**
   * Gives up the blocking command of a client that sends no more, without a reply. Nothing behind it runs. A command that is
   * with a peer may find data all the same. Then it is answered, and the rest runs.
   */
  leaveBlocked(): void {
    const { blocking, isClosed } = this.#connection;
    if (!blocking?.isBlocked || isClosed || this.#leaving === "silently") return;
    // A leader can hand back a command that it has not tried yet. With `ended` it tries once, which matters if more commands follow.
    const hasMore = this.#parts.source.decoder.bufferedBytes > 0;
    const how = hasMore && this.#orphanTimer === undefined && !this.isDraining ? "ended" : "silently";
    if (how === this.#leaving) return;
    this.#leaving = how;
    blocking.unblock(how);
  }

  /** A reply is known. Returns whether it is that of a blocking command which found nothing after its client had ended. */
  endStall(place: PendingReply): boolean {
    if (place !== this.stalledPlace) return false;
    const first = place.reply?.[0];
    const isGivenUp = this.isLeaving && (first === undefined || first.length === 0 || isNilReply(first));
    this.stalledPlace = undefined;
    this.#leaving = undefined;
    return isGivenUp;
  }

  /** Closes both ways once all is sent: a client that goes on sending must not keep the connection. */
  finish(): void {
    const { socket, source, output } = this.#parts;
    const maySend = this.isDraining || (source.decoder.error !== "" && !this.hasEnded);
    if (maySend && !socket.destroyed) {
      output.linger(this.#clock);
      return;
    }
    output.end();
    if (this.hasEnded && output.unsentBytes === 0) this.#connection.release();
  }

  stop(): void {
    this.#orphanTimer?.cancel();
    this.#endTimer?.cancel();
  }

  get #isAnswered(): boolean {
    return this.#connection.queue.isEmpty && !this.#parts.source.hasMore;
  }

  /** The client has closed. If it was waiting for one reply, it may have timed out (calls/abandoned-calls.ts). */
  #noteGivenUp(): void {
    const { session, lastActiveMs } = this.#connection;
    if (this.hasEnded || this.#parts.source.hasMore || session.replyMode !== "on") return;
    session.lane.noteInputEnd(this.#clock.monotonicMs() - lastActiveMs);
  }

  /** A write that waits for a lock, or runs in steps, keeps the closed connection until it is over. */
  #releaseLater(): void {
    this.#orphanTimer = this.#clock.after(ORPHAN_MS, () => {
      if (this.#connection.session.lane.isIdle) this.#connection.release();
      else this.#releaseLater();
    });
  }
}
