/**
 * Writes batches as RocksDB transactions, on the store's own thread.
 * A batch with `mayBeSplit` becomes many small transactions, which are filled while the previous batch is still being synced.
 * They are also committed on this thread, because its CPU cache still has their keys.
 *
 * Invariants
 * 1. The caller starts a `write` only after the previous `write` has ended, so two transactions never conflict on a key.
 * 2. Nothing is committed while a sync is in flight, or after a sync has failed.
 *    So a crash can tear only the last synced batch, and a full disk never shows up as a failed sync.
 * 3. A commit that RocksDB may stall runs on the addon's thread instead, because this thread must keep serving reads.
 * 4. After a failure, no further batch is written. The open transactions cannot be rolled back, and end when the database closes.
 */

import { assert } from "../../base/assert.ts";
import { nextTurn } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import { type Chunks, freeChunks } from "../store/packed-batch.ts";
import { loadBinding, type NativeDatabase, type NativeTransaction, readProperty } from "./binding.ts";
import { stage } from "./staging.ts";

/**
 * The chunks per transaction of a split batch, about 60 KB. At that size, the transaction's lookup tables fit in the CPU cache,
 * and each key costs a third less.
 */
const SPLIT_CHUNKS = 2;
/**
 * A commit is expected to stall once all memtables together exceed this many times `memtableBytes`.
 * RocksDB stops writes at two full memtables, when the second fills up before the first is flushed.
 */
const STALL_MEMTABLES = 1.75;

/** `split` is for `mayBeSplit`. A `bulk` batch is atomic, and bypasses the write-ahead log. */
export type WriteMode = "atomic" | "split" | "bulk";

/** Two handles of one database. */
export interface WriteHandles {
  readonly database: NativeDatabase;
  readonly withoutWal: NativeDatabase;
}

export class BatchWriter {
  readonly #database: NativeDatabase;
  readonly #withoutWal: NativeDatabase;
  readonly #memtableBytes: number;
  #synced: Promise<void> = Promise.resolve();
  #syncCount = 0;

  constructor({ database, withoutWal }: WriteHandles, memtableBytes: number) {
    this.#database = database;
    this.#withoutWal = withoutWal;
    this.#memtableBytes = memtableBytes;
  }

  /** Commits a batch. Resolves when the batch is visible to readers. It is durable only after `sync` or `endBulk`. */
  async write(chunks: Chunks, mode: WriteMode): Promise<void> {
    const mayBeSplit = mode === "split";
    const handle = mode === "bulk" ? this.#withoutWal : this.#database;
    const partChunks = mayBeSplit ? SPLIT_CHUNKS : chunks.length;
    const staged: NativeTransaction[] = [];
    for (let at = 0; at < chunks.length; at += partChunks) {
      // Yield, so that this thread can serve other calls and notice the end of a sync.
      if (at > 0) await nextTurn();
      staged.push(stageAll(chunks.slice(at, at + partChunks), handle));
      if (this.#syncCount > 0 && at + partChunks < chunks.length) continue;
      await this.#synced;
      for (const [index, transaction] of staged.splice(0).entries()) {
        if (index > 0) await nextTurn();
        if (mayBeSplit && !this.#mayStall()) transaction.commitSync();
        else await new Promise<void>((resolve, reject) => transaction.commit(resolve, reject));
      }
    }
  }

  /** Syncs RocksDB's write-ahead log. This makes every batch durable for which `write` has resolved, except for bulk batches. */
  sync(): Promise<void> {
    this.#syncCount++;
    this.#synced = this.#synced.then(() => this.#syncLog()).finally(() => this.#syncCount--);
    return this.#synced;
  }

  /** Makes all batches durable by flushing the memtables, or rejects. No `write` may start meanwhile. */
  async endBulk(): Promise<void> {
    const database = this.#database;
    await new Promise<void>((resolve, reject) => database.flush(resolve, reject, { allowWriteStall: true }));
    const leftCount =
      readProperty(database, "num-entries-active-mem-table") + readProperty(database, "num-immutable-mem-table");
    assert(leftCount === 0, "a flush leaves no entry in a memtable");
  }

  #syncLog(): Promise<void> {
    return new Promise<void>((resolve, reject) => this.#database.syncWal(resolve, reject)).catch((error: unknown) => {
      // Reword the error so that it is not taken for a recoverable full disk.
      // The batch is visible but may not be durable, so the store must stop.
      throw new Error(`fsync of the write-ahead log failed: ${messageOf(error).replace(/no space left/i, "no room")}`);
    });
  }

  #mayStall(): boolean {
    const database = this.#database;
    return (
      readProperty(database, "cur-size-all-mem-tables") > STALL_MEMTABLES * this.#memtableBytes ||
      readProperty(database, "actual-delayed-write-rate") > 0 ||
      readProperty(database, "is-write-stopped") > 0
    );
  }
}

function stageAll(chunks: Chunks, handle: NativeDatabase): NativeTransaction {
  const transaction = new (loadBinding().Transaction)(handle, { disableSnapshot: true });
  for (const chunk of chunks) {
    stage(chunk, transaction);
    freeChunks([chunk]);
  }
  return transaction;
}
