/**
 * HyperLogLog: a string in Redis's representation (docs/formats/hyperloglog.md), opened for one command.
 * It is read in place, and copied when a register changes. One object is reused for many commands.
 *
 * Invariants
 * 1. Nothing is stored before `store`, so a command that finds the value corrupt halfway changes nothing.
 * 2. This code never writes the header's cached count, and only marks it stale.
 *    A valid count comes from a value that Redis wrote.
 */

import type { Transaction } from "../../engine/transaction.ts";
import type { LiveRecord } from "../record.ts";
import { Scratch } from "../scratch.ts";
import { copyFromString, stringSize, writeString } from "../string/string.ts";
import { CountCache } from "./count-cache.ts";
import { DENSE_BYTES, mergeDense, packDense, readDenseRegister, writeDenseRegister } from "./dense.ts";
import { REGISTER_COUNT } from "./element-hash.ts";
import { estimateCount, RankHistogram } from "./estimate.ts";
import { countSparse, EMPTY_SPARSE, MAX_SPARSE_BYTES, mergeSparse, SparseRuns } from "./sparse.ts";

/**
 * A sparse HyperLogLog becomes dense above this size, header included. It is the default of Redis's hll-sparse-max-bytes.
 * Replaying the log must give the same bytes, so changing this limit needs a new feature level.
 */
const SPARSE_LIMIT_BYTES = 3000;

const HEADER_BYTES = 16;
const MAGIC = Buffer.from("HYLL").readUInt32BE();
const FORM_AT = 4;
const DENSE = 0;
const SPARSE = 1;
const COUNT_AT = 8;
/** The header byte and the bit that mark the cached cardinality as stale. It is the top bit of that 64-bit number. */
const STALE_AT = 15;
const STALE = 0x80;
const EMPTY = Buffer.concat([Buffer.from("HYLL\x01".padEnd(HEADER_BYTES, "\0")), EMPTY_SPARSE]);

const scratch = new Scratch();
const histogram = new RankHistogram();
const denseCounts = new CountCache();

/**
 * Decodes a sparse or dense HyperLogLog into one byte per register, ignoring its cached count.
 * Returns undefined if it is invalid.
 */
export function readRegisters(value: Buffer): Buffer | undefined {
  if (value.length < HEADER_BYTES || value.readUInt32BE() !== MAGIC) return undefined;
  const ranks = Buffer.alloc(REGISTER_COUNT);
  if (value[FORM_AT] === SPARSE) return mergeSparse(ranks, value, HEADER_BYTES, value.length) ? ranks : undefined;
  if (value[FORM_AT] !== DENSE || value.length !== HEADER_BYTES + DENSE_BYTES) return undefined;
  mergeDense(ranks, value, HEADER_BYTES);
  return ranks;
}

export class HyperLogLog {
  isDense = false;
  /** The stored bytes that `open` found, at `#buf[#start]`. They do not reflect later changes to the registers. */
  #buf: Buffer = EMPTY;
  #start = 0;
  #size = 0;
  /** Whether the registers have been copied to `#body`, where they can be changed. */
  #isCopied = false;
  readonly #body = Buffer.alloc(MAX_SPARSE_BYTES);
  readonly #runs = new SparseRuns(this.#body, SPARSE_LIMIT_BYTES - HEADER_BYTES);

  /** Opens the string in `record`. A missing key opens as an empty HyperLogLog. Returns false if the header or length is invalid. */
  open(tx: Transaction, record: LiveRecord): boolean {
    this.#isCopied = false;
    this.#buf = record.exists ? record.buf : EMPTY;
    this.#start = record.exists ? record.payloadStart : 0;
    this.#size = record.exists ? stringSize(record) : EMPTY.length;
    if (record.isTree) {
      // If a value is too long to be valid, only its header is read.
      this.#buf = Buffer.allocUnsafe(this.#isOverlong ? HEADER_BYTES : this.#size);
      this.#start = 0;
      copyFromString(tx, { record, offset: 0 }, this.#buf);
    }
    if (this.#size < HEADER_BYTES || this.#buf.readUInt32BE(this.#start) !== MAGIC) return false;
    const form = this.#buf[this.#start + FORM_AT];
    this.isDense = form === DENSE;
    return this.isDense ? this.#size === HEADER_BYTES + DENSE_BYTES : form === SPARSE;
  }

  /**
   * Returns the estimated cardinality, ignoring changes made since the value was opened. Uses the header's cached count if valid.
   * Returns undefined if the value is corrupt.
   */
  count(): number | bigint | undefined {
    const buf = this.#buf;
    const start = this.#start;
    if (((buf[start + STALE_AT] as number) & STALE) === 0) return buf.readBigInt64LE(start + COUNT_AT);
    if (this.#isOverlong) return undefined;
    if (this.isDense) return denseCounts.estimate(buf, start + HEADER_BYTES);
    if (!countSparse(histogram.clear(), buf, start + HEADER_BYTES, start + this.#size)) return undefined;
    return estimateCount(histogram);
  }

  /** Merges the registers into `ranks` (one byte each), keeping the maximum. Returns false if the value is corrupt. */
  mergeInto(ranks: Uint8Array): boolean {
    if (this.#isOverlong) return false;
    const buf = this.#isCopied ? this.#body : this.#buf;
    const start = this.#isCopied ? 0 : this.#start + HEADER_BYTES;
    if (!this.isDense) return mergeSparse(ranks, buf, start, start + this.#bodySize);
    mergeDense(ranks, buf, start);
    return true;
  }

  /** Raises a register to `rank` if it is lower. A sparse value becomes dense if it cannot hold the change. */
  raise(index: number, rank: number): "kept" | "raised" | "corrupt" {
    if (!this.isDense) {
      if (this.#isOverlong) return "corrupt";
      this.#copy();
      const outcome = this.#runs.raise(index, rank);
      if (outcome !== "full") return outcome;
      const ranks = new Uint8Array(REGISTER_COUNT);
      if (!this.mergeInto(ranks)) return "corrupt";
      this.becomeDense(ranks);
    }
    const before = this.#isCopied
      ? readDenseRegister(this.#body, 0, index)
      : readDenseRegister(this.#buf, this.#start + HEADER_BYTES, index);
    if (before >= rank) return "kept";
    this.#copy();
    writeDenseRegister(this.#body, index, rank);
    return "raised";
  }

  /** Replaces all registers with `ranks`, and switches to the dense form. */
  becomeDense(ranks: Uint8Array): void {
    packDense(this.#body, ranks);
    this.isDense = true;
    this.#isCopied = true;
  }

  /** Writes the value back to `record`. It keeps the expiry, and marks the cached count as stale. */
  store(tx: Transaction, record: LiveRecord): void {
    this.#copy();
    const start = scratch.take(HEADER_BYTES + this.#bodySize);
    const out = scratch.buf;
    this.#buf.copy(out, start, this.#start, this.#start + HEADER_BYTES);
    out[start + FORM_AT] = this.isDense ? DENSE : SPARSE;
    out[start + STALE_AT] = (out[start + STALE_AT] as number) | STALE;
    this.#body.copy(out, start + HEADER_BYTES, 0, this.#bodySize);
    writeString(tx, record, out, start, start + HEADER_BYTES + this.#bodySize);
  }

  get #isOverlong(): boolean {
    return this.#size > HEADER_BYTES + MAX_SPARSE_BYTES;
  }

  get #bodySize(): number {
    if (this.isDense) return DENSE_BYTES;
    return this.#isCopied ? this.#runs.size : this.#size - HEADER_BYTES;
  }

  #copy(): void {
    if (this.#isCopied) return;
    this.#isCopied = true;
    const start = this.#start + HEADER_BYTES;
    if (this.isDense) this.#buf.copy(this.#body, 0, start, start + DENSE_BYTES);
    else this.#runs.load(this.#buf, start, this.#start + this.#size);
  }
}
