/**
 * The I/O thread's side of a client socket. It performs the writes and closes that the command thread requests
 * (thread-socket.ts), and reports input and events back. It stops reading while INPUT_WINDOW_BYTES are unconsumed, or the ring
 * buffer to the command thread is full.
 */

import type { Socket } from "node:net";
import { keepAliveAfter, SHORT_WRITE_BYTES, writeShort } from "../connection/client-socket.ts";
import type { Channel } from "./channel.ts";
import { INPUT_WINDOW_BYTES, ORDER, type OrderMessage, RECORD_BYTES, REPORT, type ReportMessage } from "./protocol.ts";
import type { ReadSweeper } from "./read-sweeper.ts";
import type { RingRecord } from "./ring.ts";

const MAX_SPARE_BLOCKS = 16;

/** A pool of write buffers for reuse. Without it, a stream of large replies would create tens of megabytes of garbage. */
const spareBlocks: Buffer[] = [];

export interface OwnedSocketDeps {
  readonly channel: Channel<ReportMessage, OrderMessage>;
  /** Registers the socket for periodic calls of its `reportHeld`. The calls stop once that method returns false. */
  readonly watch: (socket: OwnedSocket) => void;
  readonly sweeper: ReadSweeper;
  readonly onClosed: (id: number) => void;
}

export class OwnedSocket {
  readonly #id: number;
  readonly #socket: Socket;
  readonly #deps: OwnedSocketDeps;
  #creditBytes = INPUT_WINDOW_BYTES;
  #isStopped = false;
  #isWatched = false;
  /**
   * The bytes from `ORDER.writeConfirmed` that the kernel has not accepted yet.
   * `reportHeld` leaves them out, because the command thread counts them itself.
   */
  #awaitedBytes = 0;
  #reportedOutputBytes = 0;
  #reportedInputBytes = 0;

  constructor(id: number, socket: Socket, deps: OwnedSocketDeps) {
    this.#id = id;
    this.#socket = socket;
    this.#deps = deps;
  }

  open(): void {
    const socket = this.#socket;
    const { channel, onClosed } = this.#deps;
    socket.on("data", (chunk: Buffer) => this.#onData(chunk));
    socket.on("end", () => channel.send(REPORT.ended, this.#id));
    socket.on("error", () => socket.destroy());
    socket.on("close", () => onClosed(this.#id));
  }

  take(record: RingRecord): void {
    const { kind, buf, start, end } = record;
    const socket = this.#socket;
    if (socket.destroyed) return;
    if (kind === ORDER.write) {
      writeShort(socket, buf, start, end);
      if (!this.#isWatched && socket.writableLength > 0) this.#watch();
    } else if (kind === ORDER.writeConfirmed) this.#writeConfirmed(record);
    else if (kind === ORDER.credit) {
      this.#creditBytes += buf.readUInt32LE(start);
      this.#readOn();
    } else if (kind === ORDER.keepAlive) socket.setKeepAlive(keepAliveAfter(1000 * buf.readUInt32LE(start)));
    else if (kind === ORDER.end) socket.end(() => this.#confirmEnd());
    else if (kind === ORDER.destroySoon) this.destroySoon();
    else if (kind === ORDER.destroy) this.destroy();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  destroySoon(): void {
    this.#socket.destroySoon();
  }

  /**
   * Reports to the command thread how much input and unconfirmed output is buffered here, if that has changed.
   * Returns whether it must be called again.
   */
  reportHeld(): boolean {
    const socket = this.#socket;
    const { channel } = this.#deps;
    if (socket.destroyed) return false;
    if (channel.isFull) return true;
    const outputBytes = Math.max(0, socket.writableLength - this.#awaitedBytes);
    const inputBytes = socket.readableLength;
    if (outputBytes !== this.#reportedOutputBytes) channel.sendCount(REPORT.heldOutput, this.#id, outputBytes);
    if (inputBytes !== this.#reportedInputBytes) channel.sendCount(REPORT.heldInput, this.#id, inputBytes);
    this.#reportedOutputBytes = outputBytes;
    this.#reportedInputBytes = inputBytes;
    this.#isWatched = outputBytes > 0 || inputBytes > 0 || this.#isStopped;
    return this.#isWatched;
  }

  #watch(): void {
    this.#isWatched = true;
    this.#deps.watch(this);
  }

  #onData(chunk: Buffer): void {
    const { channel, sweeper } = this.#deps;
    if (chunk.length <= RECORD_BYTES) channel.send(REPORT.data, this.#id, chunk);
    else {
      for (let at = 0; at < chunk.length; at += RECORD_BYTES) {
        channel.send(REPORT.data, this.#id, chunk.subarray(at, at + RECORD_BYTES));
      }
    }
    this.#reportedInputBytes = Math.max(0, this.#reportedInputBytes - chunk.length);
    sweeper.noteRead(chunk.length);
    this.#creditBytes -= chunk.length;
    if (this.#creditBytes > 0 && !channel.isFull) return;
    this.#isStopped = true;
    this.#socket.pause();
    this.#watch();
    this.#readOn();
  }

  readonly #readOn = (): void => {
    if (!this.#isStopped || this.#creditBytes <= 0) return;
    const { channel } = this.#deps;
    if (channel.isFull) channel.whenRoom(this.#readOn);
    else {
      this.#isStopped = false;
      this.#socket.resume();
    }
  };

  #writeConfirmed({ buf, start, end }: RingRecord): void {
    const sizeBytes = end - start;
    const block =
      sizeBytes > SHORT_WRITE_BYTES ? (spareBlocks.pop() ?? Buffer.allocUnsafeSlow(RECORD_BYTES)) : undefined;
    const confirm = (error?: Error | null) => {
      this.#awaitedBytes -= sizeBytes;
      if (error || this.#socket.destroyed) return;
      if (block !== undefined && spareBlocks.length < MAX_SPARE_BLOCKS) spareBlocks.push(block);
      if (this.#reportedOutputBytes > 0) this.reportHeld();
      this.#deps.channel.sendCount(REPORT.written, this.#id, sizeBytes);
    };
    this.#awaitedBytes += sizeBytes;
    if (block === undefined) this.#socket.write(buf.toString("latin1", start, end), "latin1", confirm);
    else this.#socket.write(block.subarray(0, buf.copy(block, 0, start, end)), confirm);
  }

  #confirmEnd(): void {
    if (!this.#socket.destroyed) this.#deps.channel.send(REPORT.finished, this.#id);
  }
}
