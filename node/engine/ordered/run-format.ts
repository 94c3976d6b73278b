/**
 * Encodes and decodes the blocks in which a run of the ordered index is stored (docs/formats/keys.md, "Ordered index").
 * An index key is a key space u32 followed by a user key. A block's entries are sorted by index key, and the block is stored
 * under the last of them. Each entry is:
 *
 *   head u8 (type, plus 0x80 if the key expires) · [expiry u64] · shared length varint · rest length varint · rest
 *
 * Keys are prefix-compressed: an entry's index key is the first `shared` bytes of the previous key in the block, and then `rest`.
 * Example: the strings `ab` and `ac` of key space 0 → 01 00 06 00 00 00 00 61 62, 01 05 01 63.
 */

import { assert } from "../../base/assert.ts";
import { compareRanges, copyRange, readU32, readU64, writeU64 } from "../../base/bytes/bytes.ts";
import { OperatingError } from "../../base/errors.ts";
import { indexBlockKey, MAX_INDEX_KEY_BYTES, type RunPlace } from "../format/key-codec.ts";
import type { RangeSlice, StoreBatch } from "../store/store.ts";
import { View } from "../transaction.ts";
import { NO_TYPE } from "./index-format.ts";
import type { KeySource } from "./key-merge.ts";

/**
 * A block is closed when it reaches any of these limits. Unless a key is long, the block stays below 2 KiB, so RocksDB keeps it
 * out of blob files.
 */
export const BLOCK = { entryCount: 128, sizeBytes: 1536, keyBytes: 8 * 1024 };
const TIMED = 0x80;
const MAX_HEAD_BYTES = 1 + 8 + 3 + 3;
const FIRST_KEY_BYTES = 48;

/** Packs ascending entries into blocks of a run. */
export class RunWriter {
  entryCount = 0;
  readonly #batch: Pick<StoreBatch, "put">;
  readonly #place: RunPlace;
  #block: Buffer = Buffer.allocUnsafe(BLOCK.sizeBytes + 256);
  #length = 0;
  #blockCount = 0;
  #keyBytes = 0;
  /** The last key of the block. */
  readonly #last = new View();

  constructor(batch: Pick<StoreBatch, "put">, place: RunPlace) {
    this.#batch = batch;
    this.#place = place;
  }

  add({ key, type, endMs }: Pick<KeySource, "key" | "type" | "endMs">): void {
    const { buf, start, end } = key;
    const last = this.#last;
    const lastBuf = last.buf;
    let shared = 0;
    for (const most = Math.min(last.end, end - start); shared < most && lastBuf[shared] === buf[start + shared];)
      shared++;
    assert(
      shared === last.end || (start + shared < end && (lastBuf[shared] as number) < (buf[start + shared] as number)),
      "the keys of a run ascend",
    );
    this.#block = withRoom(this.#block, this.#length, this.#length + MAX_HEAD_BYTES + end - start - shared);
    const block = this.#block;
    let at = this.#length;
    block[at++] = endMs === 0 ? type : type | TIMED;
    if (endMs !== 0) at = writeU64(block, at, endMs);
    at = writeLength(block, writeLength(block, at, shared), end - start - shared);
    this.#length = copyRange(buf, start + shared, end, block, at);
    last.buf = withRoom(lastBuf, shared, end - start);
    last.end = copyRange(buf, start + shared, end, last.buf, shared);
    this.entryCount++;
    this.#keyBytes += end - start;
    if (++this.#blockCount >= BLOCK.entryCount || this.#length >= BLOCK.sizeBytes || this.#keyBytes >= BLOCK.keyBytes)
      this.endBlock();
  }

  /** Writes the current block to the batch. It must be called after the last entry. */
  endBlock(): void {
    if (this.#length === 0) return;
    this.#batch.put(indexBlockKey(this.#place, this.#last), this.#block.subarray(0, this.#length));
    this.#length = this.#blockCount = this.#keyBytes = this.#last.end = 0;
  }
}

/** Iterates over the entries of a run's blocks, in the given order of the blocks. `key` is a whole index key. */
export class RunCursor implements KeySource {
  readonly key = new View();
  type = NO_TYPE;
  endMs = 0;
  rank = 0;
  /** The blocks that the cursor has not entered yet, in order. */
  readonly waiting: Buffer[];
  /** How many blocks the cursor has entered, and how many entries it has read. */
  blockCount = 0;
  entryCount = 0;
  #block: Buffer = Buffer.alloc(0);
  #at = 0;

  constructor(blocks: Buffer[] = []) {
    this.waiting = blocks;
  }

  /** Whether the present entry is the last of its block. */
  get isAtBlockEnd(): boolean {
    return this.#at === this.#block.length;
  }

  /**
   * Decodes the next entry into the cursor's fields. Returns false after the last block.
   * @throws OperatingError `StoreCorrupt` if a block is malformed.
   */
  advance(): boolean {
    const { key } = this;
    if (this.#at === this.#block.length) {
      const next = this.waiting.shift();
      if (next === undefined) return false;
      this.#block = next;
      this.#at = 0;
      this.blockCount++;
    }
    const block = this.#block;
    const isFirst = this.#at === 0;
    const head = block[this.#at++] as number;
    this.type = head & ~TIMED;
    this.endMs = 0;
    if (head & TIMED) {
      if (this.#at + 8 > block.length || readU32(block, this.#at) >= 2 ** 21) throw damagedBlock();
      this.endMs = readU64(block, this.#at);
      this.#at += 8;
    }
    const shared = this.#readLength();
    const restBytes = this.#readLength();
    const end = this.#at + restBytes;
    if (shared > (isFirst ? 0 : key.end) || end > block.length || shared + restBytes > MAX_INDEX_KEY_BYTES)
      throw damagedBlock();
    // Report keys that are out of order as damage here. Otherwise they would fail an assertion in a merge or scan.
    if (compareRanges(block, this.#at, end, key.buf, shared, key.end) < 0) throw damagedBlock();
    key.buf = withRoom(key.buf, shared, shared + restBytes);
    key.end = copyRange(block, this.#at, end, key.buf, shared);
    this.#at = end;
    this.entryCount++;
    return true;
  }

  #readLength(): number {
    let length = 0;
    for (let shift = 0; shift < 21 && this.#at < this.#block.length; shift += 7) {
      const byte = this.#block[this.#at++] as number;
      length |= (byte & 0x7f) << shift;
      if (byte < 0x80) return length;
    }
    throw damagedBlock();
  }
}

/** Returns the values of a slice in order. Each value is one block. */
export function blocksOf({ buf, bounds, count }: RangeSlice): Buffer[] {
  return Array.from({ length: count }, (_, i) => buf.subarray(bounds[2 * i + 1], bounds[2 * i + 2]));
}

function writeLength(out: Buffer, start: number, length: number): number {
  let at = start;
  let rest = length;
  for (; rest >= 0x80; rest >>>= 7) out[at++] = rest | 0x80;
  out[at] = rest;
  return at + 1;
}

/** Returns `buf` if it has `wantedBytes`. Otherwise returns a larger buffer with a copy of the first `keptBytes`. */
function withRoom(buf: Buffer, keptBytes: number, wantedBytes: number): Buffer {
  if (wantedBytes <= buf.length) return buf;
  const larger = Buffer.allocUnsafe(Math.max(FIRST_KEY_BYTES, 2 * wantedBytes));
  buf.copy(larger, 0, 0, keptBytes);
  return larger;
}

function damagedBlock(): OperatingError {
  return new OperatingError("StoreCorrupt", "a block of an ordered index is damaged");
}
