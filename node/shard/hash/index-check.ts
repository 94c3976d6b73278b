/**
 * Compares a slot's ordered index with its records while the records are hashed. The two are sorted differently, so a checksum is
 * used. Each record adds a 32-bit hash of its expected index entry, and each index entry subtracts its own hash.
 * The result is not part of the slot's hash, because replicas may be at different stages of building the index.
 */

import { readU32 } from "../../base/bytes/bytes.ts";
import { hash32 } from "../../base/bytes/hash.ts";
import { OperatingError } from "../../base/errors.ts";
import { INDEX_KEY_OFFSET, recordKeyOffset, recordKeyspace } from "../../engine/format/key-codec.ts";
import { recordEndMs, recordType } from "../../engine/format/record-format.ts";
import { NO_TYPE } from "../../engine/ordered/index-format.ts";
import { type KeySource, SourceMerge } from "../../engine/ordered/key-merge.ts";
import { RunCursor } from "../../engine/ordered/run-format.ts";
import type { StoreEntry } from "../../engine/store/store.ts";
import type { Keyspace } from "../../meta/tables/databases.ts";
import type { Throttle } from "./hash-writer.ts";
import type { StoredIndex, StoredSlot } from "./stored-slot.ts";

const READ_BLOCKS = 16;
const TWO_32 = 2 ** 32;

interface Indexed {
  readonly keyspace: Keyspace;
  readonly type: number;
  readonly endMs: number;
}

export class IndexCheck {
  readonly #slot: StoredSlot;
  readonly #index: StoredIndex;
  #sum = 0;

  constructor(slot: StoredSlot, index: StoredIndex) {
    this.#slot = slot;
    this.#index = index;
  }

  addRecord({ key, value }: StoreEntry): void {
    const indexed = { keyspace: recordKeyspace(key), type: recordType(value, 0), endMs: recordEndMs(value, 0) };
    this.#sum = (this.#sum + this.#hashOf(key, recordKeyOffset(key), indexed)) | 0;
  }

  /**
   * Reads the index and compares it. Call this after the last `addRecord`.
   * @throws OperatingError `IndexWrong` if the index differs. The index is then rebuilt.
   */
  async finish(throttle: Throttle): Promise<void> {
    const { runs, discard } = this.#index;
    const inputs = runs.map((blocks) => ({ blocks, cursor: new RunCursor(), isEnd: false }));
    const findEmpty = () => inputs.find(({ cursor, isEnd }) => !isEnd && cursor.waiting.length === 0);
    let merge: SourceMerge | undefined;
    while (merge === undefined || merge.first !== undefined) {
      // Load more index blocks before merging. A cursor with no block queued would wrongly report that it has reached the end.
      for (let input = findEmpty(); input !== undefined; input = findEmpty()) {
        const slice = await input.blocks.next(READ_BLOCKS);
        input.cursor.waiting.push(...slice.map(({ value }) => value));
        input.isEnd = slice.length === 0;
      }
      const pause = throttle.pause();
      if (pause !== undefined) await pause;
      if (merge === undefined) merge = new SourceMerge(inputs.map(({ cursor }) => cursor));
      else this.#takeEntry(merge);
    }
    if (this.#sum === 0) return;
    discard();
    throw new OperatingError(
      "IndexWrong",
      "its ordered index did not match its records and is being built again: verify again later",
    );
  }

  #takeEntry(merge: SourceMerge): void {
    const { key, type, endMs } = merge.first as KeySource;
    const indexed = { keyspace: readU32(key.buf, 0), type, endMs };
    if (type !== NO_TYPE)
      this.#sum = (this.#sum - this.#hashOf(key.buf.subarray(0, key.end), INDEX_KEY_OFFSET, indexed)) | 0;
    merge.skip();
  }

  /** Returns the hash of an index entry, or 0 if the key is expired or outside the clients' databases. */
  #hashOf(key: Buffer, start: number, { keyspace, type, endMs }: Indexed): number {
    const { hashKey, nowMs } = this.#slot;
    if ((endMs !== 0 && endMs <= nowMs) || !this.#index.keyspaces.includes(keyspace)) return 0;
    const k1 = hashKey.k1 ^ Math.imul(keyspace, 0x9e3779b1) ^ (Math.floor(endMs / TWO_32) << 4) ^ type;
    return hash32({ k0: hashKey.k0 ^ (endMs % TWO_32), k1 }, key, start, key.length);
  }
}
