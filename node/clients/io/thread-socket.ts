/**
 * The command thread's proxy for a socket that an I/O thread owns (owned-socket.ts).
 *
 * Invariants
 * 1. Only a bounded amount of output is passed to the I/O thread. The rest waits here, uncopied.
 *    So a slow client cannot fill the ring buffer between the threads.
 * 2. `writableLength` includes the output that the I/O thread has buffered.
 *    A short write to an idle socket is assumed to be sent at once, until the I/O thread reports that it had to buffer it.
 * 3. The I/O thread may read only as many bytes as this side has granted ("credit").
 *    Credit is granted when input is delivered, and never during a pause. So the I/O thread soon stops reading a paused socket.
 */

import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { copyRange } from "../../base/bytes/bytes.ts";
import { copyToPool } from "../../base/network/pooled-socket.ts";
import { type ClientSocket, type KeepAlive, SHORT_WRITE_BYTES } from "../connection/client-socket.ts";
import type { Channel } from "./channel.ts";
import { INPUT_WINDOW_BYTES, ORDER, type OrderMessage, RECORD_BYTES, REPORT, type ReportMessage } from "./protocol.ts";
import { NO_ROOM, type RingRecord } from "./ring.ts";

/** The limit on output that has been sent to the I/O thread and awaits its confirmation. */
const OUTPUT_WINDOW_BYTES = 256 * 1024;
/** Short writes go to the I/O thread without confirmation. After this many such bytes, the next write asks for one. */
const UNCONFIRMED_BYTES = 64 * 1024;
const CREDIT_BYTES = INPUT_WINDOW_BYTES / 4;

export class ThreadSocket extends EventEmitter implements ClientSocket {
  readonly remoteAddress: string | undefined;
  readonly remotePort: number | undefined;
  readonly localAddress: string | undefined;
  readonly localPort: number | undefined;
  encrypted = false;
  certificateChain: string | undefined = undefined;
  destroyed = false;
  bytesRead = 0;
  readonly #id: number;
  readonly #channel: Channel<OrderMessage, ReportMessage>;

  /** Input that arrived while the socket was paused. */
  readonly #input: Buffer[] = [];
  #inputBytes = 0;
  #threadInputBytes = 0;
  #uncreditedBytes = 0;
  #isPaused = false;
  #isEndDue = false;

  /** Output that waits to be copied into the ring. The first `#outputOffset` bytes of the first piece have already been copied. */
  readonly #output: Buffer[] = [];
  #outputOffset = 0;
  #outputBytes = 0;
  #awaitedBytes = 0;
  #threadOutputBytes = 0;
  #unconfirmedBytes = 0;
  #confirmedBytes = 0;
  /** The callbacks of writes. Each runs when `#confirmedBytes` reaches its `mark`. */
  readonly #callbacks: { readonly mark: number; readonly run: () => void }[] = [];
  #isCorked = false;
  #isEnding = false;
  /** Deferred `ORDER.end` and `ORDER.destroySoon` records. They are sent to the I/O thread after all pending output. */
  readonly #lastOrders: number[] = [];

  constructor(id: number, accepted: Socket, channel: Channel<OrderMessage, ReportMessage>) {
    super();
    this.#id = id;
    this.#channel = channel;
    this.remoteAddress = accepted.remoteAddress;
    this.remotePort = accepted.remotePort;
    this.localAddress = accepted.localAddress;
    this.localPort = accepted.localPort;
  }

  get heldInputBytes(): number {
    return this.#inputBytes + this.#threadInputBytes;
  }

  get writableLength(): number {
    return this.#outputBytes + this.#awaitedBytes + this.#threadOutputBytes;
  }

  get writableNeedDrain(): boolean {
    return this.writableLength > 0;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    process.nextTick(() => this.#flow());
  }

  isPaused(): boolean {
    return this.#isPaused;
  }

  unshift(chunk: Buffer): void {
    this.#input.unshift(chunk);
    this.#inputBytes += chunk.length;
    this.#uncreditedBytes -= chunk.length;
  }

  write(data: string | Buffer, then?: "latin1" | (() => void)): void {
    if (this.destroyed || this.#isEnding) return;
    const bytes = typeof data === "string" ? Buffer.from(data, "latin1") : data;
    if (typeof then !== "function" && this.tryWrite(bytes, 0, bytes.length) === bytes.length) return;
    if (bytes.length > 0) this.#output.push(bytes);
    this.#outputBytes += bytes.length;
    if (typeof then === "function") {
      const pendingBytes = this.#awaitedBytes + this.#outputBytes;
      if (pendingBytes === 0) process.nextTick(then);
      else this.#callbacks.push({ mark: this.#confirmedBytes + pendingBytes, run: then });
    }
    if (!this.#isCorked) this.#sendOutput();
  }

  /**
   * The fast path for short writes: passes the bytes to the I/O thread without asking for a confirmation.
   * It writes all or nothing, and returns the number of bytes written. After 0, the caller must use `write`.
   */
  tryWrite(buf: Buffer, start: number, end: number): number {
    const sizeBytes = end - start;
    if (sizeBytes > SHORT_WRITE_BYTES || this.#unconfirmedBytes + sizeBytes > UNCONFIRMED_BYTES) return 0;
    if (this.destroyed || this.#isEnding || this.#isCorked || this.writableLength > 0) return 0;
    const channel = this.#channel;
    const at = channel.reserve(ORDER.write, this.#id, sizeBytes);
    if (at === NO_ROOM) return 0;
    copyRange(buf, start, end, channel.buf, at);
    this.#unconfirmedBytes += sizeBytes;
    return sizeBytes;
  }

  cork(): void {
    this.#isCorked = true;
  }

  uncork(): void {
    this.#isCorked = false;
    this.#sendOutput();
  }

  end(onEnded?: () => void): void {
    if (onEnded !== undefined) this.once("finish", onEnded);
    this.#endWith(ORDER.end);
  }

  destroySoon(): void {
    this.#endWith(ORDER.destroySoon);
  }

  destroy(): void {
    if (this.destroyed) return;
    this.#channel.send(ORDER.destroy, this.#id);
    this.noteClosed();
  }

  setKeepAlive({ initialDelay }: KeepAlive): void {
    this.#channel.sendCount(ORDER.keepAlive, this.#id, Math.floor(initialDelay / 1000));
  }

  /** Drops all buffers and emits `close`. Called when the socket has closed or its I/O thread has exited. */
  noteClosed(): void {
    if (this.destroyed) return;
    this.destroyed = true;
    this.#input.length = 0;
    this.#output.length = 0;
    this.#callbacks.length = 0;
    this.#inputBytes = this.#threadInputBytes = 0;
    this.#outputBytes = this.#awaitedBytes = this.#threadOutputBytes = 0;
    process.nextTick(() => this.emit("close"));
  }

  /** Handles a record of the I/O thread. */
  take({ kind, buf, start, end }: RingRecord): void {
    if (this.destroyed) return;
    if (kind === REPORT.data) this.#onData(copyToPool(buf, start, end));
    else if (kind === REPORT.written) this.#onWritten(buf.readUInt32LE(start));
    else if (kind === REPORT.heldInput) this.#threadInputBytes = buf.readUInt32LE(start);
    else if (kind === REPORT.heldOutput) {
      this.#threadOutputBytes = buf.readUInt32LE(start);
      if (this.writableLength === 0) this.emit("drain");
    } else if (kind === REPORT.ended) {
      this.#isEndDue = true;
      this.#flow();
    } else if (kind === REPORT.finished) this.emit("finish");
    else {
      // The socket has closed. First deliver the buffered input, in case `resume` was just called and has not taken effect yet.
      this.#flow();
      this.noteClosed();
    }
  }

  #onData(chunk: Buffer): void {
    this.bytesRead += chunk.length;
    this.#threadInputBytes = Math.max(0, this.#threadInputBytes - chunk.length);
    if (this.#isPaused || this.#input.length > 0) {
      this.#input.push(chunk);
      this.#inputBytes += chunk.length;
    } else this.#deliver(chunk);
  }

  #flow(): void {
    this.#credit();
    while (!this.#isPaused && this.#input.length > 0) {
      const chunk = this.#input.shift() as Buffer;
      this.#inputBytes -= chunk.length;
      this.#deliver(chunk);
    }
    if (!this.#isEndDue || this.#input.length > 0 || this.destroyed) return;
    this.#isEndDue = false;
    this.emit("end");
  }

  #deliver(chunk: Buffer): void {
    this.#uncreditedBytes += chunk.length;
    this.emit("data", chunk);
    this.#credit();
  }

  #credit(): void {
    if (this.#uncreditedBytes < CREDIT_BYTES || this.#isPaused || this.destroyed) return;
    this.#channel.sendCount(ORDER.credit, this.#id, this.#uncreditedBytes);
    this.#uncreditedBytes = 0;
  }

  readonly #sendOutput = (): void => {
    if (this.destroyed) return;
    const channel = this.#channel;
    while (this.#outputBytes > 0) {
      if (this.#awaitedBytes >= OUTPUT_WINDOW_BYTES) return;
      const sizeBytes = Math.min(this.#outputBytes, RECORD_BYTES);
      const at = channel.reserve(ORDER.writeConfirmed, this.#id, sizeBytes);
      if (at === NO_ROOM) {
        channel.whenRoom(this.#sendOutput);
        return;
      }
      this.#moveOutput(at, at + sizeBytes);
      this.#outputBytes -= sizeBytes;
      this.#awaitedBytes += sizeBytes;
      this.#unconfirmedBytes = 0;
    }
    while (this.#lastOrders.length > 0) channel.send(this.#lastOrders.shift() as number, this.#id);
  };

  /** Fills a range of the ring with the oldest output. */
  #moveOutput(start: number, end: number): void {
    let doneCount = 0;
    for (let at = start; at < end;) {
      const piece = this.#output[doneCount] as Buffer;
      const stop = Math.min(piece.length, this.#outputOffset + end - at);
      at = copyRange(piece, this.#outputOffset, stop, this.#channel.buf, at);
      this.#outputOffset = stop === piece.length ? 0 : stop;
      if (stop === piece.length) doneCount++;
    }
    this.#output.splice(0, doneCount);
  }

  #onWritten(sizeBytes: number): void {
    this.#awaitedBytes -= sizeBytes;
    this.#confirmedBytes += sizeBytes;
    this.#sendOutput();
    if (this.writableLength === 0) this.emit("drain");
    while ((this.#callbacks[0]?.mark ?? Number.POSITIVE_INFINITY) <= this.#confirmedBytes)
      this.#callbacks.shift()?.run();
  }

  #endWith(order: number): void {
    this.#isEnding = true;
    this.#lastOrders.push(order);
    this.#sendOutput();
  }
}
