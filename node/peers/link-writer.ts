/**
 * The sending half of a link: four queues in front of one socket. Large and bulk messages are written in parts.
 *
 *   urgent   pings and heartbeats           go ahead of everything
 *   small    forwards, replies, the rest    overtake large and bulk, but let one part through after each PART_BYTES
 *   large    payloads given in pieces       alternate with bulk, up to a limit per event-loop turn
 *   bulk     logs and snapshots             alternate with large. Tables take turns (bulk-queue.ts)
 *
 * A large or bulk message never overtakes a small one that was sent before it.
 * The kernel's buffers can hold tens of megabytes, and nothing can overtake there. So the writer puts Marks between the messages,
 * which the peer answers when it reads them. Only a window of large and bulk bytes may be unacknowledged (core/link-window.ts).
 */

import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { ByteWriter } from "../base/bytes/byte-writer.ts";
import type { Clock } from "../base/clock.ts";
import { FrameWriter, MAX_FRAME_PAYLOAD_BYTES, PART_BYTES } from "../wire/frame.ts";
import type { MessageCodec } from "../wire/message-codec.ts";
import { isBulk, MESSAGES } from "../wire/messages.ts";
import { BulkQueue, type BulkShare, NO_TABLE } from "./bulk-queue.ts";
import type { LinkWindow } from "./core/link-window.ts";
import { PieceQueue } from "./piece-queue.ts";

/** The most large and bulk bytes that a link writes in one event-loop turn: about a millisecond of work. */
export const TURN_WRITE_BYTES = 1024 * 1024;
/** While the small queue is shorter than this, bulk messages may join it. That saves one socket write per turn. */
const SHARED_WRITE_BYTES = 64 * 1024;
/** A write buffer that has grown beyond this size is discarded instead of reused. */
const MAX_KEPT_BUFFER_BYTES = MAX_FRAME_PAYLOAD_BYTES;
/** The most buffers kept for reuse. Spares are needed when the socket holds on to a buffer until the next turn. */
const MAX_SPARE_BUFFERS = 4;

/** One entry of MESSAGES (wire/messages.ts): a message's type number and codec. */
export interface MessageRow<T> {
  readonly type: number;
  readonly codec: MessageCodec<T>;
}

export interface LinkWriterDeps {
  readonly window: LinkWindow;
  readonly clock: Pick<Clock, "monotonicMs">;
  /** Called in a later turn if `pump` has reached the turn's write limit. */
  readonly pumpAgain: () => void;
}

export class LinkWriter {
  /** The table for which `add` queues bulk messages. */
  share: BulkShare = NO_TABLE;
  readonly #window: LinkWindow;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #socket: Socket;
  /** Whether the socket uses TLS. Its writes never complete synchronously, so a written buffer cannot be reused at once. */
  readonly #isTls: boolean;
  readonly #pumpAgain: () => void;
  readonly #urgent = new MessageWriter(4096);
  readonly #small = new MessageWriter();
  /**
   * Queued small messages that are older than those in `#small`. They are split into chunks, so that frames from other queues can
   * be written in between.
   */
  #chunks: Buffer[] = [];
  #chunkBytes = 0;
  readonly #large = new PieceQueue();
  readonly #bulk = new BulkQueue();
  /** The buffer in which the next part of a large or bulk message is framed. */
  readonly #part = new MessageWriter(0);
  #smallBytesWritten = 0;
  #smallBytesAtLastPart = 0;
  #wasLargeLast = false;
  #turnBytes = 0;
  /** The bytes of bulk messages that wait in the small queue. */
  #promptBytes = 0;

  constructor(socket: Socket, { window, clock, pumpAgain }: LinkWriterDeps) {
    this.#window = window;
    this.#clock = clock;
    this.#socket = socket;
    this.#isTls = socket instanceof TLSSocket;
    this.#pumpAgain = pumpAgain;
  }

  /** Bytes of small and urgent messages that wait. */
  get smallBytes(): number {
    return this.#small.length + this.#chunkBytes + this.#urgent.length;
  }

  get largeBytes(): number {
    return this.#large.sizeBytes;
  }

  get bulkBytes(): number {
    return this.#bulk.sizeBytes;
  }

  bulkBytesOf(table: number): number {
    return this.#bulk.sizeBytesOf(table);
  }

  /**
   * Queues a message. Types for which `isBulk` is true (logs and snapshots) are treated as bulk,
   * and all others as small messages.
   */
  add<T>(row: MessageRow<T>, id: number, message: T): void {
    if (isBulk(row.type)) this.#addBulk(row, id, message);
    else if (this.#large.sizeBytes > 0 && this.#large.has(row.type, id)) {
      // A large message with the same type and id is still queued, so queue this one behind it.
      // If it arrived between that message's parts, the peer would take it for the last part.
      this.addLarge(row.type, id, encode(row.codec, message, false));
    } else this.#addSmall(row, id, message);
  }

  addUrgent<T>(row: MessageRow<T>, id: number, message: T): void {
    this.#urgent.writeMessage(row, id, message);
  }

  addLarge(type: number, id: number, pieces: readonly Buffer[]): void {
    this.#large.push({ type, id, pieces, smallBytesBefore: this.#smallBytesSent() });
  }

  /** Writes a message of the handshake at once. */
  writeHandshake(type: number, payload: Buffer): void {
    this.#urgent.beginFrame(type, 0);
    this.#urgent.raw(payload, 0, payload.length);
    this.#urgent.endFrame();
    this.pump();
  }

  /** Writes queued messages until the socket is full. Large and bulk parts wait for the window, unless `ignoresWindow` is set. */
  pump(ignoresWindow = false): void {
    while (!this.#socket.writableNeedDrain) {
      // A Mark is due here after a chunk of small messages, or if the window has shrunk.
      if (this.#window.isMarkDue()) this.#writeMark(this.#urgent);
      const hasSmall = this.#small.length + this.#chunkBytes > 0;
      const isPartDue = !hasSmall || this.#smallBytesWritten - this.#smallBytesAtLastPart >= PART_BYTES;
      if (this.#urgent.length > 0) this.#writeOut(this.#urgent);
      else if (isPartDue && this.#writePart(ignoresWindow)) continue;
      else if (hasSmall) this.#writeSmall();
      else return;
    }
  }

  /** Drops the queues that can hold much memory. Do not call `pump` afterwards. */
  clear(): void {
    this.#chunks = [];
    this.#chunkBytes = 0;
    this.#large.clear();
    this.#bulk.clear();
  }

  #smallBytesSent(): number {
    return this.#smallBytesWritten + this.#chunkBytes + this.#small.length;
  }

  #addSmall<T>(row: MessageRow<T>, id: number, message: T): void {
    const small = this.#small;
    small.writeMessage(row, id, message);
    if (small.length < PART_BYTES) return;
    this.#chunks.push(...small.pieces(PART_BYTES));
    this.#chunkBytes += small.length;
    small.replace();
  }

  #addBulk<T>(row: MessageRow<T>, id: number, message: T): void {
    const isLarge = row.codec.isLarge?.(message) === true;
    const { smallBytes } = this;
    if (!isLarge && this.#bulk.sizeBytes === 0 && smallBytes < SHARED_WRITE_BYTES && this.#admitsPrompt()) {
      this.#addSmall(row, id, message);
      this.#promptBytes += this.smallBytes - smallBytes;
      return;
    }
    const pieces = encode(row.codec, message, isLarge);
    this.#bulk.push(this.share, { type: row.type, id, pieces, smallBytesBefore: this.#smallBytesSent() });
  }

  #admitsPrompt(): boolean {
    if (!this.#window.admitsPrompt) return false;
    // A large message may be waiting for the window to run empty. Steady log messages would keep that from ever happening.
    return this.#large.sizeBytes === 0 || !this.#window.isEmptying(this.#clock.monotonicMs());
  }

  #writeSmall(): void {
    const chunk = this.#chunks.shift();
    const sizeBytes = (chunk ?? this.#small).length;
    this.#smallBytesWritten += sizeBytes;
    const isMarkDue = this.#window.isMarkDue(sizeBytes);
    const promptBytes = Math.min(sizeBytes, this.#promptBytes);
    if (isMarkDue) this.#probe();
    this.#promptBytes -= promptBytes;
    this.#window.noteWritten(sizeBytes, promptBytes);
    if (isMarkDue && chunk === undefined) this.#writeMark(this.#small);
    if (chunk === undefined) this.#writeOut(this.#small);
    else {
      this.#chunkBytes -= chunk.length;
      this.#socket.write(chunk);
    }
  }

  /** Writes one part, alternating between the large and bulk queues. Returns false if no part may be written now. */
  #writePart(ignoresWindow: boolean): boolean {
    const written = this.#smallBytesWritten;
    const hasLarge = this.#large.isReady(written);
    const hasBulk = this.#bulk.isReady(written);
    if (!(hasLarge || hasBulk) || this.#turnBytes >= TURN_WRITE_BYTES) return false;
    const window = this.#window;
    const part = this.#part;
    if (!ignoresWindow && !window.admitsPart(this.#clock.monotonicMs())) return false;
    this.#wasLargeLast = hasLarge && !(hasBulk && this.#wasLargeLast);
    (this.#wasLargeLast ? this.#large : this.#bulk).takeFrames(part, written, window.partBytes);
    this.#smallBytesAtLastPart = written;
    this.#turnBytes += part.length;
    const isMarkDue = window.isMarkDue(part.length);
    if (isMarkDue) this.#probe();
    window.noteWritten(part.length, part.length);
    if (isMarkDue) this.#writeMark(part);
    this.#writeOut(part);
    if (this.#turnBytes >= TURN_WRITE_BYTES) setImmediate(this.#beginTurn);
    return true;
  }

  #probe(): void {
    if (!this.#window.startProbe(this.#clock.monotonicMs())) return;
    this.#urgent.writeMessage(MESSAGES.mark, 0, {});
    this.#writeOut(this.#urgent);
  }

  #writeMark(out: MessageWriter): void {
    out.writeMessage(MESSAGES.mark, this.#window.noteMark(this.#clock.monotonicMs()) >>> 0, {});
  }

  readonly #beginTurn = (): void => {
    this.#turnBytes = 0;
    this.#pumpAgain();
  };

  #writeOut(out: MessageWriter): void {
    if (this.#isTls || out === this.#part) {
      this.#lend(out);
      return;
    }
    this.#socket.write(out.written());
    // If the socket has nothing queued, the kernel has copied all bytes, and the buffer can be reused.
    if (this.#socket.writableLength === 0 && out.buf.length <= MAX_KEPT_BUFFER_BYTES) out.clear();
    else out.replace();
  }

  /**
   * Lends the buffer to the socket until the write completes, and continues in a spare buffer.
   * Allocating new buffers is expensive.
   */
  #lend(out: MessageWriter): void {
    const { buf, spares } = out;
    this.#socket.write(out.written(), () => {
      if (spares.length < MAX_SPARE_BUFFERS && buf.length <= MAX_KEPT_BUFFER_BYTES) spares.push(buf);
    });
    out.replace(spares.pop());
  }
}

/** Writes messages as frames. */
class MessageWriter extends FrameWriter {
  /** Buffers that the socket is done with. */
  readonly spares: Buffer[] = [];

  writeMessage<T>({ type, codec }: MessageRow<T>, id: number, message: T): void {
    this.beginFrame(type, id);
    codec.write(this, message);
    this.endFrame();
  }
}

/** Writes a payload as a list of pieces. Each long byte range becomes its own piece, without being copied. */
class PieceWriter extends ByteWriter {
  readonly pieces: Buffer[] = [];

  override raw(buf: Buffer, start: number, end: number): void {
    if (end - start < PART_BYTES) super.raw(buf, start, end);
    else {
      this.pieces.push(Buffer.from(this.written()), buf.subarray(start, end));
      this.length = 0;
    }
  }
}

/** Encodes a message's payload as pieces. With `keepsLongRuns`, long byte ranges are referenced. Otherwise everything is copied. */
function encode<T>(codec: MessageCodec<T>, message: T, keepsLongRuns: boolean): Buffer[] {
  const out = keepsLongRuns ? new PieceWriter() : new ByteWriter(256);
  codec.write(out, message);
  return out instanceof PieceWriter ? [...out.pieces, out.written()] : [out.written()];
}
