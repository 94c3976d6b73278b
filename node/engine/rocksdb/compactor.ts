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

  /** While the whole database is being compacted, which can take hours, the range is only queued. */
  async compact(range: StoreRange): Promise<void> {
    const done = this.#enqueue(range, false);
    if (this.#wholeCount === 0) await done;
  }

  /** @param isForced also rewrites the last level, and every live value of every blob file. */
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

  /** Closing the database cancels the compaction that is running. */
  stop(): void {
    this.#isStopped = true;
  }

  #enqueue(range: StoreRange | undefined, isForced: boolean): Promise<void> {
    const run = (resolve: () => void, reject: (error: Error) => void): void =>
      this.#isStopped ? resolve() : this.#database.compact(resolve, reject, range?.gte, range?.lt, isForced);
    // RocksDB keeps a background error, and the next write reports it.
    return this.#queue.run(() => new Promise<void>(run));
  }
}
