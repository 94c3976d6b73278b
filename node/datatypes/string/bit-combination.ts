/**
 * Implements BITOP: the bitwise AND, OR or XOR of strings, or the NOT of one. A shorter string counts as padded with zeros.
 *
 * The result is computed in blocks of CHUNK_MAX_BYTES. A source can have holes, which are ranges of zeros that are not stored.
 * If those holes imply that a block is zero, it is not computed. Zero blocks are not stored, so sparse bitmaps stay sparse.
 *
 * Only `store` reads the sources' data. After `add` and `plan`, the caller can still cheaply refuse a command that is too large.
 */

import { isPauseDue, type Steps } from "../../base/steps.ts";
import { RECORD_STRING } from "../../engine/format/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";
import type { BytePiece } from "../../engine/trees/byte-pieces.ts";
import { CHUNK_MAX_BYTES } from "../../engine/trees/page.ts";
import { type LiveRecord, TREE_FORM } from "../record.ts";
import { createLongString, INLINE_STRING_MAX_BYTES, overwriteLongString } from "./long-string.ts";
import { stringSize, writeString } from "./string.ts";
import { listPieces, loadPiecesInSteps } from "./string-pieces.ts";

export type BitOperator = "and" | "or" | "xor" | "not";

/** The block size is a multiple of four, so that a block can be processed as 32-bit words. */
const BLOCK_BYTES = CHUNK_MAX_BYTES;
/** While `add` lists the stored pieces of a source string, it may pause after this many pieces. */
const LISTED_PIECES = 256;
const NO_BYTES = Buffer.alloc(0);
const NO_SOURCES: readonly Source[] = [];

const resultWords = new Int32Array(BLOCK_BYTES / 4);
const resultBytes = Buffer.from(resultWords.buffer);
const operandWords = new Int32Array(BLOCK_BYTES / 4);
const operandBytes = Buffer.from(operandWords.buffer);

interface Source {
  readonly record: LiveRecord;
  /** The source's stored pieces, without its holes. */
  chunks: BytePiece[];
  /** The index of the first chunk that may overlap the current block or a later one. */
  next: number;
}

export class BitCombination {
  /** The length of the result, which is that of the longest source. */
  sizeBytes = 0;
  /** The total stored size of the sources, without their holes. A source that is added twice counts twice. */
  storedBytes = 0;
  readonly #tx: Transaction;
  readonly #operator: BitOperator;
  readonly #sources: Source[] = [];
  /** For each block number, the sources that have stored bytes in that block. */
  readonly #blocks = new Map<number, Source[]>();

  constructor(tx: Transaction, operator: BitOperator) {
    this.#tx = tx;
    this.#operator = operator;
  }

  /** Adds a source: a string, or a missing key. This object keeps `record`, so the caller must not reuse it for another lookup. */
  *add(record: LiveRecord): Steps {
    const size = record.exists ? stringSize(record) : 0;
    const source: Source = { record, chunks: [], next: 0 };
    this.#sources.push(source);
    this.sizeBytes = Math.max(this.sizeBytes, size);
    for (let position = 0; position < size;) {
      if (position > 0) yield;
      for (const piece of listPieces(this.#tx, record, { from: position, to: size, maxCount: LISTED_PIECES })) {
        position = piece.to;
        if (!piece.isHole) this.#addChunk(source, piece);
      }
    }
    if (isPauseDue()) yield;
  }

  #addChunk(source: Source, chunk: BytePiece): void {
    source.chunks.push(chunk);
    this.storedBytes += chunk.to - chunk.from;
    for (let block = blockOf(chunk.from); block * BLOCK_BYTES < chunk.to; block++) {
      const sources = this.#blocks.get(block);
      if (sources === undefined) this.#blocks.set(block, [source]);
      else if (sources.at(-1) !== source) sources.push(source);
    }
  }

  /** Call this after adding all sources. Returns an upper bound for the bytes that `store` will read and write. */
  plan(): number {
    if (this.#operator === "and") this.#dropWhatHolesDecide();
    let sizeBytes = this.#operator === "not" ? this.sizeBytes : this.#blocks.size * BLOCK_BYTES;
    for (const { chunks } of this.#sources) for (const { from, to } of chunks) sizeBytes += to - from;
    return sizeBytes;
  }

  /** Stores the result in `target`, replacing its value and removing its expiry. `target` may be one of the sources. */
  *store(target: LiveRecord): Steps {
    // Load all sources before computing anything. A cache miss restarts the command, which would waste the work done so far.
    for (const { record, chunks } of this.#sources) yield* loadPiecesInSteps(this.#tx, record, chunks);
    target.expireAtMs = 0;
    if (this.sizeBytes <= INLINE_STRING_MAX_BYTES) yield* this.#storeInline(target);
    else yield* this.#storeLong(target);
  }

  #dropWhatHolesDecide(): void {
    const blocks = this.#blocks;
    for (const [block, sources] of blocks) if (sources.length < this.#sources.length) blocks.delete(block);
    for (const source of this.#sources) {
      // Skip inline strings: they are already loaded, so dropping their chunk would save no read.
      // Their chunk can also be longer than a block, and the filter below checks only a chunk's first and last block.
      if (!source.record.isTree) continue;
      source.chunks = source.chunks.filter(({ from, to }) => blocks.has(blockOf(from)) || blocks.has(blockOf(to - 1)));
    }
  }

  *#storeInline(target: LiveRecord): Steps {
    const bytes = Buffer.allocUnsafe(this.sizeBytes).fill(0);
    yield* this.#visitResult((offset, size) => resultBytes.copy(bytes, offset, 0, size));
    writeString(this.#tx, target, bytes, 0, bytes.length);
  }

  *#storeLong(target: LiveRecord): Steps {
    const tx = this.#tx;
    let descriptor = createLongString(tx, NO_BYTES, 0, 0);
    const append = (offset: number, size: number) => {
      descriptor = overwriteLongString(
        tx,
        { buf: descriptor, at: 0 },
        { offset, buf: resultBytes, start: 0, end: size },
      );
    };
    yield* this.#visitResult(append);
    append(this.sizeBytes, 0);
    target.replace(tx, RECORD_STRING | TREE_FORM, descriptor, 0, descriptor.length);
  }

  /**
   * Computes the result block by block, in ascending order, into `resultBytes`.
   * Calls `visit` after each block, except for blocks that are known to be all zeros.
   */
  *#visitResult(visit: (offset: number, sizeBytes: number) => void): Steps {
    const blocks =
      this.#operator === "not"
        ? new Uint32Array(Math.ceil(this.sizeBytes / BLOCK_BYTES)).keys()
        : Uint32Array.from(this.#blocks.keys()).sort();
    for (const block of blocks) {
      const offset = block * BLOCK_BYTES;
      const size = Math.min(BLOCK_BYTES, this.sizeBytes - offset);
      const wordCount = Math.ceil(size / 4);
      // AND starts from all ones, and OR and XOR from zeros. NOT starts from all ones too, and is then computed as an XOR.
      resultWords.fill(this.#operator === "and" || this.#operator === "not" ? -1 : 0, 0, wordCount);
      const sources = this.#blocks.get(block) ?? NO_SOURCES;
      for (const source of sources) {
        takeOperand(source, offset, 4 * wordCount);
        combine(this.#operator, wordCount);
      }
      if (hasSetBit(wordCount)) visit(offset, size);
      if (isPauseDue((1 + sources.length) * size)) yield;
    }
  }
}

function blockOf(position: number): number {
  return Math.floor(position / BLOCK_BYTES);
}

/** Copies `sizeBytes` of a source from `offset` on into `operandBytes`. Offsets must ascend from call to call. */
function takeOperand(source: Source, offset: number, sizeBytes: number): void {
  const end = offset + sizeBytes;
  operandBytes.fill(0, 0, sizeBytes);
  for (let index = source.next; index < source.chunks.length; index++) {
    const { from, to, buf, start } = source.chunks[index] as BytePiece;
    if (from >= end) return;
    if (to <= end) source.next = index + 1;
    const first = Math.max(from, offset);
    if (first < to)
      (buf as Buffer).copy(operandBytes, first - offset, start + first - from, start + Math.min(to, end) - from);
  }
}

function combine(operator: BitOperator, wordCount: number): void {
  const result = resultWords;
  const operand = operandWords;
  if (operator === "and")
    for (let i = 0; i < wordCount; i++) result[i] = (result[i] as number) & (operand[i] as number);
  else if (operator === "or")
    for (let i = 0; i < wordCount; i++) result[i] = (result[i] as number) | (operand[i] as number);
  else for (let i = 0; i < wordCount; i++) result[i] = (result[i] as number) ^ (operand[i] as number);
}

function hasSetBit(wordCount: number): boolean {
  for (let i = 0; i < wordCount; i++) if (resultWords[i] !== 0) return true;
  return false;
}
