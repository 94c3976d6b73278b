/**
 * Lets one piece of work at a time change or reopen the database: a flush job, a rollback, or a step of background work.
 * Invariant: the lock is granted in the order of the requests. A holder must not request it again.
 */

import { codeOf, OperatingError } from "../../base/errors.ts";
import { SerialQueue } from "../../base/serial-queue.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import type { ReadPath } from "../reads/read-path.ts";
import type { Store, StoreBatch, WriteOptions } from "../store/store.ts";
import type { StoreRecovery } from "./store-recovery.ts";

/** The flusher's ticks without bulk jobs after each `runStep`. */
const STEP_PAUSE_TICKS = 2;

export interface StoreLockDeps {
  readonly store: Store;
  readonly cache: RecordCache;
  readonly reads: ReadPath;
  readonly recovery: StoreRecovery;
}

export class StoreLock {
  readonly #deps: StoreLockDeps;
  readonly #queue = new SerialQueue();
  #waitingCount = 0;
  #steppingUntilTick = 0;

  constructor(deps: StoreLockDeps) {
    this.#deps = deps;
  }

  /** Whether other work waits for the lock. */
  get isWanted(): boolean {
    return this.#waitingCount > 0;
  }

  /** Whether background work has lately taken a step. It would starve between bulk jobs. */
  get isStepping(): boolean {
    return this.#deps.cache.dirty.tick < this.#steppingUntilTick;
  }

  /** Runs `work` under the lock, whatever the database's condition. */
  hold<Result>(work: () => Promise<Result>): Promise<Result> {
    this.#waitingCount++;
    return this.#queue.run(() => {
      this.#waitingCount--;
      return work();
    });
  }

  /** Resolves when all work that has requested the lock so far has ended. */
  settled(): Promise<void> {
    return this.#queue.settled();
  }

  /** Runs `work` under the lock, once the database is open. After a full disk, it can stay closed for a while. */
  async runOnceOpen(work: () => Promise<void>): Promise<void> {
    const { reads } = this.#deps;
    for (let isDone = false; !isDone;) {
      await reads.pauseEnd;
      await this.hold(async () => {
        if (reads.pauseEnd !== undefined) return;
        isDone = true;
        await work();
      });
    }
  }

  /**
   * Runs `work`, which writes to the database, under the lock.
   * If the disk is full, it rejects with StoreFull instead of waiting for room.
   * If `work` fills the disk, the database is reopened later, as after a failed flush.
   */
  async runAlone(work: () => Promise<void>): Promise<void> {
    await this.hold(async () => {
      if (this.#deps.recovery.isFull)
        throw new OperatingError("StoreFull", "the disk is full: the database accepts no writes");
      await work().catch(this.#noteFailedWrite);
    });
  }

  /** Like `runAlone`, for work that takes one small step between two flush jobs. It keeps the next jobs small. */
  runStep(work: () => Promise<void>): Promise<void> {
    return this.runAlone(work).finally(() => {
      this.#steppingUntilTick = this.#deps.cache.dirty.tick + STEP_PAUSE_TICKS;
    });
  }

  /**
   * Writes a batch that is not part of a flush. It does not take the lock.
   * If it fails with StoreFull, the database is reopened later, as after a failed flush.
   */
  readonly write = async (batch: StoreBatch, options: WriteOptions): Promise<void> => {
    await this.#deps.store.write(batch, options).catch(this.#noteFailedWrite);
  };

  readonly #noteFailedWrite = (error: unknown): never => {
    if (codeOf(error) === "StoreFull") this.#deps.recovery.noteFull();
    throw error;
  };
}
