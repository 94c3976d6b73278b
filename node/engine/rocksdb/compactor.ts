/** Runs manual compactions one at a time. Each takes a thread of the pool until it ends. */

import { SerialQueue } from "../../base/serial-queue.ts";
import type { StoreRange } from "../store/store.ts";
import type { NativeDatabase } from "./binding.ts";

export class Compactor {
  readonly #database: NativeDatabase;
  readonly #queue = new SerialQueue();
  #wholeCount = 0;
  #isStopped = false;

  constructor(database: NativeDatabase) {
    this.#database = database;
  }

  /** Compacts a range. During a full compaction, which can take hours, it queues the range and returns without waiting. */
  async compact(range: StoreRange): Promise<void> {
    const done = this.#enqueue(range, false);
    if (this.#wholeCount === 0) await done;
  }

  /** Compacts the whole database. With `isForced`, it also rewrites the last level and all live values in blob files. */
  async compactAll(isForced: boolean): Promise<void> {
    this.#wholeCount++;
    try {
      await this.#enqueue(undefined, isForced);
    } finally {
      this.#wholeCount--;
    }
  }

  flushMemtable(): Promise<void> {
    return new Promise((resolve, reject) => (this.#isStopped ? resolve() : this.#database.flush(resolve, reject)));
  }

  /** Skips all queued and future compactions. The running compaction is cancelled when the database closes. */
  stop(): void {
    this.#isStopped = true;
  }

  #enqueue(range: StoreRange | undefined, isForced: boolean): Promise<void> {
    const run = (resolve: () => void, reject: (error: Error) => void): void =>
      this.#isStopped ? resolve() : this.#database.compact(resolve, reject, range?.gte, range?.lt, isForced);
    // A failure is not lost if nobody awaits this compaction: RocksDB keeps the background error, and the next write reports it.
    return this.#queue.run(() => new Promise<void>(run));
  }
}
