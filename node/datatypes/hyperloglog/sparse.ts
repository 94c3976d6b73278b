/**
 * The sparse form of a HyperLogLog's registers (docs/formats/hyperloglog.md): runs of equal registers.
 *
 *   00nnnnnn             n + 1 registers are 0
 *   01nnnnnn nnnnnnnn    n + 1 registers are 0
 *   1rrrrrnn             n + 1 registers have the rank r + 1
 *
 * Example: register 100 has rank 3 and all others are 0: 40 63, 88, 7f 9a.
 * The same registers can be written in many ways. Runs are split and joined here exactly where Redis 7.0 does it, so
 * that the same commands store the same bytes. Any client can SET these bytes, so nothing here trusts them.
 */

import { REGISTER_COUNT } from "./element-hash.ts";
import type { RankHistogram } from "./estimate.ts";

/** The maximum size of a valid sparse body, in which every register has its own two-byte run. */
export const MAX_SPARSE_BYTES = 2 * REGISTER_COUNT;
/** The sparse encoding of an empty HyperLogLog, in which all registers are 0. */
export const EMPTY_SPARSE = Buffer.from([0x7f, 0xff]);

const LONG_ZEROS = 0x40;
const RANKED = 0x80;
const MAX_SHORT_ZEROS = 64;
const MAX_RANKED_LENGTH = 4;
const MAX_SPARSE_RANK = 32;
/**
 * After a register has changed, up to this many attempts are made to merge adjacent runs of equal value.
 * They start at the run before the changed one.
 */
const JOIN_ATTEMPTS = 5;

/**
 * Raising one register splits its run into up to three runs, which are encoded in this buffer.
 * They take at most 5 bytes: 2 for the zeros before the register, 1 for the register, and 2 for the zeros after it.
 */
const replacement = Buffer.alloc(5);

/**
 * Merges the runs in `buf[start, end)` into `ranks` (one byte per register), keeping the maximum.
 * Returns false unless the runs cover exactly REGISTER_COUNT registers.
 */
export function mergeSparse(ranks: Uint8Array, buf: Buffer, start: number, end: number): boolean {
  let index = 0;
  for (let at = start; at < end;) {
    const code = buf[at] as number;
    if (at + sizeOfRun(code) > end) return false;
    const behind = index + lengthOfRun(buf, at);
    if (behind > REGISTER_COUNT) return false;
    const rank = rankOfRun(code);
    if (rank > 0) for (; index < behind; index++) if (rank > (ranks[index] as number)) ranks[index] = rank;
    index = behind;
    at += sizeOfRun(code);
  }
  return index === REGISTER_COUNT;
}

/** Adds the runs in `buf[start, end)` to the histogram. Returns false unless they cover exactly REGISTER_COUNT registers. */
export function countSparse(histogram: RankHistogram, buf: Buffer, start: number, end: number): boolean {
  let total = 0;
  let at = start;
  for (; at < end; at += sizeOfRun(buf[at] as number)) {
    const length = lengthOfRun(buf, at);
    histogram.add(rankOfRun(buf[at] as number), length);
    total += length;
  }
  return at === end && total === REGISTER_COUNT;
}

/**
 * The result of raising a register in the sparse encoding:
 * - `kept`: the register was already high enough.
 * - `raised`: the register was changed.
 * - `full`: the change needs the dense encoding, and was not made.
 * - `corrupt`: the encoded data does not cover the register.
 */
export type SparseOutcome = "kept" | "raised" | "full" | "corrupt";

/** An editable copy of a sparse value's runs, held in `body[0, size)`. */
export class SparseRuns {
  size = 0;
  readonly body: Buffer;
  readonly #maxGrownBytes: number;
  /**
   * Where the next `#find` can resume: the byte offset and the first register of the run before the one that it found last.
   * Editing the found run does not move the start of that earlier run, so both stay valid.
   */
  #beforeAt = 0;
  #beforeIndex = 0;
  /** The index of the first register in the run that `#find` returned last. */
  #foundIndex = 0;

  /** @param maxGrownBytes The size limit of the sparse encoding. `raise` returns "full" instead of growing beyond it. */
  constructor(body: Buffer, maxGrownBytes: number) {
    this.body = body;
    this.#maxGrownBytes = maxGrownBytes;
  }

  /** Copies the sparse-encoded registers in `buf[start, end)` into `body`, where they can be edited. */
  load(buf: Buffer, start: number, end: number): void {
    this.size = buf.copy(this.body, 0, start, end);
    this.#beforeAt = 0;
    this.#beforeIndex = 0;
  }

  /** Raises a register to `rank` if it is lower. */
  raise(index: number, rank: number): SparseOutcome {
    if (rank > MAX_SPARSE_RANK) return "full";
    const { body } = this;
    const at = this.#find(index);
    if (at < 0) return "corrupt";
    const oldRank = rankOfRun(body[at] as number);
    if (oldRank >= rank) return "kept";
    const oldSize = sizeOfRun(body[at] as number);
    const countBefore = index - this.#foundIndex;
    let newSize = putRun(0, oldRank, countBefore);
    newSize = putRun(newSize, rank, 1);
    newSize = putRun(newSize, oldRank, lengthOfRun(body, at) - countBefore - 1);
    if (newSize > oldSize && this.size + newSize - oldSize > this.#maxGrownBytes) return "full";
    if (newSize !== oldSize) body.copyWithin(at + newSize, at + oldSize, this.size);
    for (let i = 0; i < newSize; i++) body[at + i] = replacement[i] as number;
    this.size += newSize - oldSize;
    this.#joinFrom(this.#beforeAt);
    return "raised";
  }

  /**
   * Returns the offset of the run that holds register `index`, or -1.
   * If successive calls ask for ascending indexes, each search continues where the previous one ended.
   */
  #find(index: number): number {
    const { body, size } = this;
    const isBehindLast = index >= this.#beforeIndex + lengthOfRun(body, this.#beforeAt);
    let at = isBehindLast ? this.#beforeAt : 0;
    let first = isBehindLast ? this.#beforeIndex : 0;
    let beforeAt = at;
    let beforeIndex = first;
    while (at < size) {
      const behind = first + lengthOfRun(body, at);
      if (index < behind) break;
      beforeAt = at;
      beforeIndex = first;
      first = behind;
      at += sizeOfRun(body[at] as number);
    }
    this.#beforeAt = beforeAt;
    this.#beforeIndex = beforeIndex;
    this.#foundIndex = first;
    return at < size && at + sizeOfRun(body[at] as number) <= size ? at : -1;
  }

  #joinFrom(start: number): void {
    const { body } = this;
    let at = start;
    for (let attempts = 0; attempts < JOIN_ATTEMPTS && at + 1 < this.size; attempts++) {
      const code = body[at] as number;
      const rank = rankOfRun(code);
      const isSameRank = rank > 0 && rank === rankOfRun(body[at + 1] as number);
      const length = isSameRank ? lengthOfRun(body, at) + lengthOfRun(body, at + 1) : 0;
      if (isSameRank && length <= MAX_RANKED_LENGTH) {
        body[at] = rankedCode(rank, length);
        body.copyWithin(at + 1, at + 2, this.size--);
      } else at += sizeOfRun(code);
    }
  }
}

/** Writes a run, unless it is empty, at `replacement[at]`. Returns the offset after it. */
function putRun(at: number, rank: number, length: number): number {
  if (length === 0) return at;
  if (rank === 0 && length > MAX_SHORT_ZEROS) return replacement.writeUInt16BE((LONG_ZEROS << 8) | (length - 1), at);
  replacement[at] = rank === 0 ? length - 1 : rankedCode(rank, length);
  return at + 1;
}

function rankedCode(rank: number, length: number): number {
  return RANKED | ((rank - 1) << 2) | (length - 1);
}

/** Returns the encoded size of a run, in bytes. */
function sizeOfRun(code: number): number {
  return (code & (RANKED | LONG_ZEROS)) === LONG_ZEROS ? 2 : 1;
}

/** Returns the number of registers that a run covers. */
function lengthOfRun(buf: Buffer, at: number): number {
  const code = buf[at] as number;
  if (code >= RANKED) return (code & 3) + 1;
  return code < LONG_ZEROS ? code + 1 : (((code - LONG_ZEROS) << 8) | (buf[at + 1] as number)) + 1;
}

function rankOfRun(code: number): number {
  return code >= RANKED ? ((code - RANKED) >>> 2) + 1 : 0;
}
