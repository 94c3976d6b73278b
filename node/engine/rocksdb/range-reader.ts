/** Iterators over RocksDB. They read the disk on the calling thread, so only the store's own thread uses them. */

import { ScratchBuffer } from "../../base/bytes/scratch-buffer.ts";
import { type Chunks, PackedBatch } from "../store/packed-batch.ts";
import type { StoreRange } from "../store/store.ts";
import { loadBinding, type NativeDatabase, type NativeIterator, type NativeTransaction } from "./binding.ts";
import { BLOB_BYTES } from "./blob-files.ts";

/**
 * The size of the shared key buffer, which must hold both bounds of a range.
 * Each bound is a prefix plus a user key of up to 65,535 bytes.
 */
const KEY_BYTES = 2 * 66 * 1024;
const VALUE_BYTES = 64 * 1024;

/**
 * The limits of one read from an iterator. It ends after `count` entries, or once their values reach `maxBytes`.
 * Each value may be truncated to `valueBytes`.
 */
export interface SliceLimits {
  readonly count: number;
  readonly maxBytes: number;
  readonly valueBytes: number;
}

export class RangeReader {
  /** How many values of blob files the iterators have read. */
  blobCount = 0;
  readonly #database: NativeDatabase;
  readonly #key = new ScratchBuffer(KEY_BYTES);
  readonly #value = new ScratchBuffer(VALUE_BYTES);
  readonly #lengths = new Uint32Array(new ArrayBuffer(8));

  constructor(database: NativeDatabase) {
    this.#database = database;
    database.setDefaultKeyBuffer(this.#key.whole);
    database.setDefaultValueBuffer(this.#value.whole);
    database.setIteratorState(Buffer.from(this.#lengths.buffer));
  }

  /** Opens an iterator over a range. An empty bound leaves that side unbounded. */
  open({ gte, lt, readAheadBytes }: StoreRange, snapshot?: NativeTransaction, isReverse = false): NativeIterator {
    const { Iterator, constants } = loadBinding();
    const flags =
      constants.ITERATOR_INCLUDE_VALUES_FLAG |
      (isReverse ? constants.ITERATOR_REVERSE_FLAG : 0) |
      (snapshot ? constants.ITERATOR_CONTEXT_IS_TRANSACTION_FLAG : 0);
    this.#key.whole.set(gte);
    this.#key.whole.set(lt, gte.length);
    const options = readAheadBytes ? ({ readaheadSize: readAheadBytes, asyncIO: false } as const) : undefined;
    return new Iterator(snapshot ?? this.#database, flags, gte.length, gte.length, gte.length + lt.length, options);
  }

  /**
   * Reads the iterator's next entries, and packs them into chunks that can be sent to the main thread.
   * @throws the addon's error if a block is damaged.
   */
  read(iterator: NativeIterator, { count, maxBytes, valueBytes }: SliceLimits): { chunks: Chunks; isEnd: boolean } {
    const entries = new PackedBatch();
    let sizeBytes = 0;
    const isEnd = this.visit(
      iterator,
      (key, value) => {
        entries.put(key, value);
        sizeBytes += value.length;
        return entries.operationCount < count && sizeBytes < maxBytes;
      },
      valueBytes,
    );
    return { chunks: entries.take(), isEnd };
  }

  /** Visits entries until the visitor returns false. An entry is valid only during its visit. Returns whether the range has ended. */
  visit(iterator: NativeIterator, visitor: (key: Buffer, value: Buffer) => boolean, valueBytes = VALUE_BYTES): boolean {
    const isShared = loadBinding().constants.ITERATOR_RESULT_FAST;
    const lengths = this.#lengths;
    for (;;) {
      const found = iterator.next();
      if (typeof found === "number" && found !== isShared) return true;
      if ((typeof found === "number" ? (lengths[1] as number) : found.value.length) >= BLOB_BYTES) this.blobCount++;
      const wantsMore =
        typeof found === "number"
          ? visitor(
              this.#key.first(lengths[0] as number),
              this.#value.first(Math.min(valueBytes, lengths[1] as number)),
            )
          : visitor(found.key, found.value);
      if (!wantsMore) return false;
    }
  }
}
