/**
 * Manual compactions, one at a time, which return the space of deleted data to the disk.
 *
 * Values of 2 KiB and more lie in blob files, and a compaction rewrites only the oldest quarter of those. Compacting a deleted
 * range therefore frees none of its blobs. If they are much of the database, the whole key range is compacted again and again
 * in the background, until they are gone.
 */

import type { StoreRange } from "../store/store.ts";
import { type NativeDatabase, readProperty } from "./binding.ts";

/** Dead blobs are collected once they are this share of all files. */
const DEAD_SHARE = 0.25;
const LEAST_DEAD_BYTES = 8 * 1024 * 1024;

export class Compactor {
  readonly #database: NativeDatabase;
  #last: Promise<unknown> = Promise.resolve();
  #isCollecting = false;
  #isStopped = false;

  constructor(database: NativeDatabase) {
    this.#database = database;
  }

  /** While blobs are being collected, which can take hours, the range is only queued. */
  async compact({ gte, lt }: StoreRange): Promise<void> {
    const done = this.#enqueue(gte, lt, false);
    if (this.#isCollecting) return;
    await done;
    void this.#collectBlobs();
  }

  /** Closing the database cancels the compaction that is running. */
  stop(): void {
    this.#isStopped = true;
  }

  async #collectBlobs(): Promise<void> {
    if (this.#isCollecting) return;
    this.#isCollecting = true;
    try {
      for (let before = ""; this.#hasManyDeadBlobs() && before !== this.#describeBlobs(); ) {
        before = this.#describeBlobs();
        await this.#enqueue(undefined, undefined, true);
      }
    } catch {
      // RocksDB keeps a background error, and the next write reports it.
    } finally {
      this.#isCollecting = false;
    }
  }

  #hasManyDeadBlobs(): boolean {
    if (this.#isStopped) return false;
    const [dead = 0, blobs = 0, tables = 0] = [
      "live-blob-file-garbage-size",
      "live-blob-file-size",
      "live-sst-files-size",
    ].map((name) => readProperty(this.#database, name));
    return dead > Math.max(LEAST_DEAD_BYTES, DEAD_SHARE * (blobs + tables));
  }

  /** The count and the sizes of the blob files. */
  #describeBlobs(): string {
    return this.#database.getDBProperty("rocksdb.blob-stats") ?? "";
  }

  #enqueue(gte: Buffer | undefined, lt: Buffer | undefined, rewritesLastLevel: boolean): Promise<void> {
    const run = (resolve: () => void, reject: (error: Error) => void): void =>
      this.#isStopped ? resolve() : this.#database.compact(resolve, reject, gte, lt, rewritesLastLevel);
    const done = this.#last.then(() => new Promise<void>(run));
    this.#last = done.catch(() => undefined);
    return done;
  }
}
