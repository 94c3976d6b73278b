/**
 * Encodes and checksums the payload of a large log entry in steps, before the entry is appended.
 * Other entries may be appended between the steps, because the payload does not depend on its position in the log.
 * Long arguments are not copied, but later written straight from their buffers.
 * A very large payload is also written to a temporary file during the steps (staging.ts).
 */

import type { Argv } from "../base/argv.ts";
import { assert } from "../base/assert.ts";
import { copyRange } from "../base/bytes/bytes.ts";
import { crc32 } from "../base/bytes/crc32.ts";
import { commandWord, ENTRY_HEADER_BYTES } from "./entry.ts";
import { GROUP_LINK_BYTES, type GroupLink, writeGroupLink } from "./group-link.ts";
import { encodeReceipt, type Receipt } from "./receipts/receipt.ts";
import { STAGED_FROM_BYTES, type StagedFile, type Staging } from "./staging.ts";

/** The number of bytes that one step copies, checksums or writes. That takes about a millisecond. */
export const STEP_BYTES = 1024 * 1024;
/** The fixed cost of encoding one argument. It is added to the argument's length when counting a step's work against STEP_BYTES. */
const ARGUMENT_COST_BYTES = 64;
/**
 * An argument of at least this size is written straight from its own buffer.
 * Shorter arguments are copied into a shared buffer, because each buffer needs a separate write.
 */
const OWN_PIECE_BYTES = 64 * 1024;
const PACK_BYTES = 256 * 1024;

/** What is needed to write a large entry's payload to a temporary file before the entry is appended (staging.ts). */
export interface Stage {
  readonly staging: Staging;
  /** Returns how many bytes the header and initial records of a new segment would take now. */
  readonly startBytes: () => number;
}

export class PreparedCommands {
  /** The number of commands. It is 0 if the source is an entry's body, whose header has the count. */
  readonly count: number;
  /** The payload so far, with its size and CRC-32. */
  readonly pieces: Buffer[] = [];
  sizeBytes = 0;
  crc = 0;
  staged: StagedFile | undefined;
  /** The ticket of the receipt that `addReceipt` has appended. */
  ticket: Receipt["ticket"] | undefined;
  #stage: Stage | undefined;
  readonly #steps: Generator<void>;
  /** A buffer that collects length prefixes and short arguments, so that they need only one write. `#packedBytes` of it are used. */
  #pack = Buffer.alloc(0);
  #packedBytes = 0;

  /**
   * @param source the commands to log or, on a follower, the body of an entry from the leader.
   * The `Argv` objects must stay unchanged until `step` returns true.
   * Their buffers must stay unchanged until the entry is written.
   */
  constructor(source: readonly Argv[] | Buffer, stage?: Stage) {
    this.count = Buffer.isBuffer(source) ? 0 : source.length;
    this.#stage = stage;
    this.#steps = this.#prepare(source);
  }

  /** Does a bounded amount of the work. True when all is done. */
  step(): boolean {
    return this.#steps.next().done === true;
  }

  /** Runs the remaining steps, and appends the receipt to the payload. */
  addReceipt(receipt: Receipt): void {
    while (!this.step());
    const bytes = encodeReceipt(receipt);
    this.ticket = receipt.ticket;
    if (this.staged !== undefined) this.#stage?.staging.write(this.staged, bytes);
    this.#addPiece(bytes);
  }

  /** Runs the remaining steps, and appends the link to the payload. The payload must not have been staged. */
  addLink(link: GroupLink): void {
    while (!this.step());
    assert(this.staged === undefined, "an entry of a group is not written ahead");
    const bytes = Buffer.allocUnsafe(GROUP_LINK_BYTES);
    writeGroupLink(bytes, 0, link);
    this.#addPiece(bytes);
  }

  /** Deletes the staged file, unless it has become part of the log. Call this after both success and failure. */
  discard(): void {
    if (this.staged !== undefined) this.#stage?.staging.discard(this.staged);
    this.#stage = undefined;
  }

  *#prepare(source: readonly Argv[] | Buffer): Generator<void> {
    yield* Buffer.isBuffer(source) ? this.#check(source) : this.#encode(source);
    if (this.#stage !== undefined && this.sizeBytes >= STAGED_FROM_BYTES) yield* this.#writeAhead(this.#stage);
  }

  *#check(body: Buffer): Generator<void> {
    for (let at = ENTRY_HEADER_BYTES; at < body.length; at += STEP_BYTES) {
      this.#addPiece(body.subarray(at, at + STEP_BYTES));
      yield;
    }
  }

  *#writeAhead({ staging, startBytes }: Stage): Generator<void> {
    this.staged = staging.open(startBytes());
    let workBytes = 0;
    for (const piece of this.pieces) {
      if (this.staged === undefined || !staging.write(this.staged, piece)) return;
      workBytes += piece.length;
      if (workBytes < STEP_BYTES) continue;
      workBytes = 0;
      yield;
    }
  }

  *#encode(commands: readonly Argv[]): Generator<void> {
    let workBytes = 0;
    for (const argv of commands) {
      this.#packNumber(commandWord(argv));
      for (let i = 0; i < argv.count; i++) {
        const end = argv.end(i);
        let at = argv.start(i);
        this.#packNumber(end - at);
        do {
          const stop = Math.min(end, at + STEP_BYTES);
          this.#addBytes(argv.buf, at, stop);
          workBytes += ARGUMENT_COST_BYTES + stop - at;
          at = stop;
          if (workBytes < STEP_BYTES) continue;
          workBytes = 0;
          yield;
        } while (at < end);
      }
    }
    this.#closePack();
  }

  #packNumber(value: number): void {
    this.#reserve(4);
    this.#packedBytes = this.#pack.writeUInt32BE(value, this.#packedBytes);
  }

  #addBytes(buf: Buffer, start: number, end: number): void {
    if (end - start < OWN_PIECE_BYTES) {
      this.#reserve(end - start);
      this.#packedBytes = copyRange(buf, start, end, this.#pack, this.#packedBytes);
    } else {
      this.#closePack();
      this.#addPiece(buf.subarray(start, end));
    }
  }

  #reserve(sizeBytes: number): void {
    if (this.#packedBytes + sizeBytes <= this.#pack.length) return;
    this.#closePack();
    this.#pack = Buffer.allocUnsafeSlow(PACK_BYTES);
  }

  #closePack(): void {
    if (this.#packedBytes === 0) return;
    this.#addPiece(this.#pack.subarray(0, this.#packedBytes));
    this.#pack = this.#pack.subarray(this.#packedBytes);
    this.#packedBytes = 0;
  }

  #addPiece(piece: Buffer): void {
    this.pieces.push(piece);
    this.sizeBytes += piece.length;
    this.crc = crc32(piece, 0, piece.length, this.crc);
  }
}
