/**
 * Ends a connection when the client half-closes or closes its socket, or when the node drains it.
 * Commands that were already received are answered first. A command that is blocked, such as BLPOP or WAIT, is dropped.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import { isDataRead } from "../../calls/slot-call.ts";
import { isNilReply } from "../../resp/reply-scan.ts";
import type { Client } from "../client.ts";
import type { PendingReply } from "../state/reply-queue.ts";
import type { ClientSocket } from "./client-socket.ts";
import type { CommandSource } from "./command-source.ts";
import type { Output } from "./output.ts";

/**
 * Writes that a client sent before it closed are still executed.
 * They must fit in ORPHAN_BYTES (one socket read) and start within ORPHAN_MS.
 */
const ORPHAN_BYTES = 64 * 1024;
const ORPHAN_MS = 5_000;

interface EndingConnection extends Client {
  readonly isClosed: boolean;
  /** Called when the input has ended: anything that the client sends from now on is not executed. */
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
  /** Whether to close the connection as soon as all its commands are answered. */
  isDraining = false;
  /** The pending reply of the last command that stalled the connection. Cleared when that reply is sent. */
  stalledPlace: PendingReply | undefined;
  readonly #connection: EndingConnection;
  readonly #parts: ConnectionParts;
  readonly #clock: Clock;
  /**
   * Set while `leaveBlocked` cancels the blocking command. With "ended", the leader still tries the command once if it has not
   * done so yet. With "silently", it need not.
   */
  #leaving: "ended" | "silently" | undefined;
  /** The timer that releases the connection if its socket closed while commands were still pending. */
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
    this.leaveBlocked();
    this.#connection.onInputEnd();
  }

  endInputAfter(delayMs: number): void {
    this.#endTimer ??= this.#clock.after(delayMs, () => this.endInput());
  }

  drainIfAnswered(): void {
    if (!this.isDraining || this.hasEnded) return;
    // A blocked WAIT goes on until the drain is overdue, because followers usually answer within that time.
    if (this.#isAnswered || this.#connection.blocking?.blockedCommand !== undefined) this.endInput();
  }

  onSocketEnd(): void {
    this.#noteGivenUp();
    this.#connection.session.lane.abandonReads();
    this.endInput();
  }

  /**
   * Handles the close of the socket. A client may send a pipeline and close without reading, before all its commands have run.
   * The remaining writes are still executed if the remaining input is at most ORPHAN_BYTES.
   * @param isOutputFull Whether the commands were waiting for the client to read. In that case they are dropped.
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
   * Cancels the blocking command of a client that has stopped sending. Normally the command gets no reply, and the commands
   * pipelined after it do not run. But a forwarded command may find data at the leader before it is cancelled.
   * Then it is answered, and the later commands do run.
   */
  leaveBlocked(): void {
    const { blocking, isClosed } = this.#connection;
    if (!blocking?.isBlocked || isClosed || this.#leaving === "silently") return;
    // Use "ended" if more commands are pipelined behind this one: the leader then tries the command once before cancelling it.
    // If it finds data, the later commands still run. With "silently", the leader may cancel it untried.
    const hasMore = this.#parts.source.decoder.bufferedBytes > 0;
    const how = hasMore && this.#orphanTimer === undefined && !this.isDraining ? "ended" : "silently";
    if (how === this.#leaving) return;
    this.#leaving = how;
    blocking.unblock(how);
  }

  /** Called for each finished reply. Returns true for the empty reply of a blocking command that `leaveBlocked` cancelled. */
  endStall(place: PendingReply): boolean {
    if (place !== this.stalledPlace) return false;
    const first = place.reply?.[0];
    const isGivenUp = this.isLeaving && (first === undefined || first.length === 0 || isNilReply(first));
    this.stalledPlace = undefined;
    this.#leaving = undefined;
    return isGivenUp;
  }

  /** Closes both directions once all output is sent, so that a client cannot keep the connection open by sending. */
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

  /**
   * Reports to the lane that the client closed the connection, and how long it had waited.
   * calls/abandoned-calls.ts and calls/multi-slot/pattern-walk.ts use this to detect clients that time out.
   */
  #noteGivenUp(): void {
    const { session, lastActiveMs } = this.#connection;
    const waitedMs = this.#clock.monotonicMs() - lastActiveMs;
    session.lane.waitedAtInputEndMs ??= waitedMs;
    if (this.hasEnded || this.#parts.source.hasMore || session.replyMode !== "on") return;
    session.lane.noteInputEnd(waitedMs);
  }

  /** Releases the closed connection after ORPHAN_MS. The delay is repeated while a write still waits for a lock or runs in steps. */
  #releaseLater(): void {
    this.#orphanTimer = this.#clock.after(ORPHAN_MS, () => {
      if (this.#connection.session.lane.isIdle) this.#connection.release();
      else this.#releaseLater();
    });
  }
}
