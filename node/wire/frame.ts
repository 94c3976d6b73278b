/**
 * Framing of peer messages: the header, the CRC, and splitting long messages into parts. Grammar: docs/formats/peer-wire.md.
 * FrameWriter appends frames to one buffer, which the link writes as a whole. FrameReader parses a socket's chunks.
 * A frame that lies within one chunk is not copied. Returned buffers are never overwritten, so callers may keep them.
 *
 * Example: Ping = `00 00 00 00  b6 c7 c4 dc  08 00 00 00  00 00 00 00` (length 0, CRC of the last eight bytes).
 */

import { assert } from "../base/assert.ts";
import { ByteWriter } from "../base/bytes/byte-writer.ts";
import { crc32 } from "../base/bytes/crc32.ts";
import { protocolError } from "./protocol-error.ts";

export const FRAME_HEADER_BYTES = 16;
/** The longest payload of one frame. It bounds how long an urgent message waits behind a frame. */
export const MAX_FRAME_PAYLOAD_BYTES = 1024 * 1024;
/** The longest message after reassembly. It exceeds Redis's largest value (512 MiB), and still fits a Buffer. */
export const MAX_MESSAGE_BYTES = 1024 * 1024 * 1024;
/** The limit on incomplete multi-frame messages on one link. A correct peer has only a few, one for each of its send queues. */
const MAX_OPEN_MESSAGES = 64;
/**
 * The limit on buffered parts of incomplete messages on one link. A byte limit is not enough, because even an empty part costs an
 * object. This count still allows a message of 1 GiB in parts of 16 KiB.
 */
const MAX_OPEN_PARTS = 65_536;

/**
 * The size of the parts of a long message.
 * It is small enough for urgent messages to get through often, and large enough for negligible overhead.
 */
export const PART_BYTES = 256 * 1024;

const FLAG_MORE = 1;
const HEADER_CRC_FROM = 8;
const INITIAL_BYTES = 64 * 1024;

/** Combines a message's type and id into one number, which identifies the parts of a multi-frame message. */
export function messageKey(type: number, id: number): number {
  return type * 0x100000000 + id;
}

export class FrameWriter extends ByteWriter {
  #frameStart = -1;
  #type = 0;
  #id = 0;

  constructor(initialBytes = INITIAL_BYTES) {
    super(initialBytes);
  }

  /** Opens a frame; its payload is what is written until `endFrame`. */
  beginFrame(type: number, id: number): void {
    assert(this.#frameStart < 0, "a frame is ended before the next begins");
    this.#frameStart = this.length;
    this.#type = type;
    this.#id = id;
    this.reserve(FRAME_HEADER_BYTES);
    this.length += FRAME_HEADER_BYTES;
  }

  /** Finishes the frame by writing its length and CRC. A payload that is too long is split into several frames. */
  endFrame(): void {
    const start = this.#frameStart;
    const size = this.length - start - FRAME_HEADER_BYTES;
    this.#frameStart = -1;
    if (size <= MAX_FRAME_PAYLOAD_BYTES) {
      this.#seal(start, size, 0);
      return;
    }
    assert(size <= MAX_MESSAGE_BYTES, "a message is checked against the limit before it is written");
    const lastPart = Math.ceil(size / PART_BYTES) - 1;
    this.reserve(lastPart * FRAME_HEADER_BYTES);
    const { buf } = this;
    const payload = start + FRAME_HEADER_BYTES;
    // Move the parts apart to make room for their headers. Start with the last, so that no unmoved part is overwritten.
    for (let part = lastPart; part >= 0; part--) {
      const from = part * PART_BYTES;
      const partSize = Math.min(PART_BYTES, size - from);
      const at = start + part * (PART_BYTES + FRAME_HEADER_BYTES);
      buf.copyWithin(at + FRAME_HEADER_BYTES, payload + from, payload + from + partSize);
      this.#seal(at, partSize, part < lastPart ? FLAG_MORE : 0);
    }
    this.length += lastPart * FRAME_HEADER_BYTES;
  }

  /** Finishes the frame as a non-final part of a message. */
  endPart(): void {
    this.#seal(this.#frameStart, this.length - this.#frameStart - FRAME_HEADER_BYTES, FLAG_MORE);
    this.#frameStart = -1;
  }

  /**
   * Returns the written bytes as views that end at frame boundaries, so other frames may be sent between them.
   * Each view but the last has at least `minBytes`.
   */
  pieces(minBytes: number): Buffer[] {
    const pieces: Buffer[] = [];
    let from = 0;
    for (let at = 0; at < this.length;) {
      at += FRAME_HEADER_BYTES + this.buf.readUInt32BE(at);
      if (at - from < minBytes && at < this.length) continue;
      pieces.push(this.buf.subarray(from, at));
      from = at;
    }
    return pieces;
  }

  /** Discards the written frames, and keeps the buffer for reuse. */
  clear(): void {
    this.length = 0;
  }

  /** Switches to an empty buffer: `other`, or a new one. The old buffer is left untouched, so the socket can finish sending it. */
  replace(other?: Buffer): void {
    this.buf = other ?? Buffer.allocUnsafeSlow(INITIAL_BYTES);
    this.length = 0;
  }

  #seal(start: number, size: number, flags: number): void {
    const buf = this.buf;
    this.putU32At(start, size);
    buf[start + 8] = this.#type;
    buf[start + 9] = flags;
    buf[start + 10] = 0;
    buf[start + 11] = 0;
    this.putU32At(start + 12, this.#id);
    this.putU32At(start + 4, crc32(buf, start + HEADER_CRC_FROM, start + FRAME_HEADER_BYTES + size));
  }
}

interface OpenMessage {
  readonly parts: Buffer[];
  sizeBytes: number;
}

/** A complete message. Its payload is `pieces` if it arrived in several frames, and otherwise `buf[start, end)`. */
export interface ReceivedMessage {
  readonly type: number;
  readonly id: number;
  readonly buf: Buffer;
  readonly start: number;
  readonly end: number;
  readonly pieces: readonly Buffer[] | undefined;
}

/** Parses frames into messages. After `next` returns true, the reader's own fields describe the message. */
export class FrameReader implements ReceivedMessage {
  type = 0;
  id = 0;
  buf: Buffer = Buffer.alloc(0);
  start = 0;
  end = 0;
  pieces: readonly Buffer[] | undefined;

  /** The longest frame payload that is accepted. It is lower during the handshake, when multi-frame messages are refused too. */
  maxPayloadBytes: number = MAX_FRAME_PAYLOAD_BYTES;

  #chunk: Buffer = Buffer.alloc(0);
  #at = 0;
  /** Collects a frame that spans several chunks. */
  #partial: Buffer | undefined;
  #partialBytes = 0;
  #open = new Map<number, OpenMessage>();
  #openBytes = 0;
  #openParts = 0;

  /** Supplies the next chunk of the stream. Call it only after `next` has returned false. */
  push(chunk: Buffer): void {
    assert(this.#at === this.#chunk.length, "a chunk is read to its end before the next one");
    this.#chunk = chunk;
    this.#at = 0;
  }

  /**
   * Finds the next whole message. False when more bytes are wanted.
   * @throws OperatingError PeerProtocolError for a frame that no correct peer sends.
   */
  next(): boolean {
    this.pieces = undefined;
    for (;;) {
      if (!this.#findFrame()) return false;
      const flags = this.buf[this.start - FRAME_HEADER_BYTES + 9] as number;
      const key = messageKey(this.type, this.id);
      if (flags === 0 && (this.#open.size === 0 || !this.#open.has(key))) return true;
      if (this.#addPart(key, flags)) return true;
    }
  }

  /** Finds one whole frame and checks it. */
  #findFrame(): boolean {
    if (this.#partial !== undefined) return this.#fillPartial(this.#partial);
    const chunk = this.#chunk;
    const start = this.#at;
    const have = chunk.length - start;
    if (have < FRAME_HEADER_BYTES) {
      this.#keepRest(FRAME_HEADER_BYTES);
      return false;
    }
    const size = this.#payloadSize(chunk, start);
    if (have < FRAME_HEADER_BYTES + size) {
      this.#keepRest(FRAME_HEADER_BYTES + size);
      return false;
    }
    this.#at = start + FRAME_HEADER_BYTES + size;
    this.#take(chunk, start, this.#at);
    return true;
  }

  #keepRest(wantedBytes: number): void {
    const rest = this.#chunk.length - this.#at;
    if (rest === 0) return;
    const partial = Buffer.allocUnsafeSlow(wantedBytes);
    this.#partialBytes = this.#chunk.copy(partial, 0, this.#at);
    this.#partial = partial;
    this.#at = this.#chunk.length;
  }

  #fillPartial(partial: Buffer): boolean {
    const copied = this.#chunk.copy(partial, this.#partialBytes, this.#at);
    this.#at += copied;
    this.#partialBytes += copied;
    if (this.#partialBytes < partial.length) return false;
    if (partial.length === FRAME_HEADER_BYTES) {
      const size = this.#payloadSize(partial, 0);
      if (size > 0) {
        const whole = Buffer.allocUnsafeSlow(FRAME_HEADER_BYTES + size);
        partial.copy(whole);
        this.#partial = whole;
        return this.#fillPartial(whole);
      }
    }
    this.#partial = undefined;
    this.#take(partial, 0, partial.length);
    return true;
  }

  #payloadSize(buf: Buffer, start: number): number {
    const size = buf.readUInt32BE(start);
    if (size > this.maxPayloadBytes) {
      throw protocolError(`a frame of ${size} bytes, above the limit of ${this.maxPayloadBytes}`);
    }
    return size;
  }

  #take(buf: Buffer, start: number, end: number): void {
    if (crc32(buf, start + HEADER_CRC_FROM, end) !== buf.readUInt32BE(start + 4)) {
      throw protocolError("a frame whose CRC does not match");
    }
    if ((buf[start + 9] as number) > FLAG_MORE || buf[start + 10] !== 0 || buf[start + 11] !== 0) {
      throw protocolError("a frame with flags of a later version");
    }
    this.type = buf[start + 8] as number;
    this.id = buf.readUInt32BE(start + 12);
    this.buf = buf;
    this.start = start + FRAME_HEADER_BYTES;
    this.end = end;
  }

  /** Adds one part of a multi-frame message. If it was the last, sets `pieces` and returns true. */
  #addPart(key: number, flags: number): boolean {
    if (this.maxPayloadBytes < MAX_FRAME_PAYLOAD_BYTES) throw protocolError("a cut message in a handshake");
    let open = this.#open.get(key);
    if (open === undefined) {
      if (this.#open.size >= MAX_OPEN_MESSAGES) throw protocolError("too many cut messages at once");
      open = { parts: [], sizeBytes: 0 };
      this.#open.set(key, open);
    }
    const size = this.end - this.start;
    const part = this.buf.subarray(this.start, this.end);
    // Copy a part that fills less than half of the receive buffer. A subarray would keep the whole buffer in memory.
    open.parts.push(2 * size < this.buf.length ? Buffer.from(part) : part);
    open.sizeBytes += size;
    this.#openBytes += size;
    this.#openParts++;
    if (this.#openBytes > MAX_MESSAGE_BYTES) throw protocolError("cut messages above 1 GiB together");
    if (this.#openParts > MAX_OPEN_PARTS) throw protocolError("cut messages of too many parts");
    if (flags === FLAG_MORE) return false;
    this.#open.delete(key);
    this.#openBytes -= open.sizeBytes;
    this.#openParts -= open.parts.length;
    this.pieces = open.parts;
    return true;
  }
}
