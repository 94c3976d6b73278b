/**
 * Keeps the indexes and filters of RocksDB's open files, which lie outside every cache, within the node's memory.
 * They have a share of their own. Beyond it they take up to half of the record cache, and then up to half of the memory for
 * large commands, whose admission measures the whole process. If they outgrow that too, the database is reopened with fewer open
 * files, and a read of a closed file has to load its index first.
 */

import { type Clock, every, type RepeatingTimer } from "../base/clock.ts";
import type { Service } from "../base/lifecycle.ts";
import type { Logger } from "../base/log.ts";
import type { IndexUse } from "../engine/rocksdb/rocksdb-store.ts";

const MEASURE_EVERY_MS = 2000;
/** Each read of a closed file holds one more index, and takes CPU time rather than the disk's. */
const READS_OF_CLOSED_FILES = 4;

export interface IndexMemoryOptions {
  /** The indexes' own share. */
  readonly ownBytes: number;
  readonly cacheBytes: number;
  /** See MemoryBudget. */
  readonly bufferBytes: number;
}

export interface IndexMemoryDeps {
  readonly clock: Clock;
  readonly log: Pick<Logger, "warn">;
  /** Undefined unless the engine is RocksDB. */
  readonly indexUse: () => Promise<IndexUse> | undefined;
  readonly limitCache: (sizeBytes: number) => void;
  /** Limits the reads that run at once. */
  readonly limitReads: (count: number) => void;
  readonly reopen: () => Promise<void>;
}

/** The most that indexes may take. The other half of the cache may be dirty, and half of the buffers holds the largest command. */
export function indexLimitBytes({ ownBytes, cacheBytes, bufferBytes }: IndexMemoryOptions): number {
  return ownBytes + cacheBytes / 2 + bufferBytes / 2;
}

export class IndexMemory implements Service {
  neededBytes = 0;
  readonly #options: IndexMemoryOptions;
  readonly #deps: IndexMemoryDeps;
  #timer: RepeatingTimer | undefined;
  #hasWarned = false;

  constructor(options: IndexMemoryOptions, deps: IndexMemoryDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  async start(): Promise<void> {
    await this.#measure();
    this.#timer = every(this.#deps.clock, MEASURE_EVERY_MS, () => this.#measure());
  }

  async stop(): Promise<void> {
    await this.#timer?.stop();
  }

  async #measure(): Promise<void> {
    // The database is closed for a while after a full disk.
    const use = await this.#deps.indexUse()?.catch(() => undefined);
    if (use === undefined) return;
    const { ownBytes, cacheBytes } = this.#options;
    const limitBytes = indexLimitBytes(this.#options);
    const neededBytes = Math.round(use.neededBytes);
    this.neededBytes = neededBytes;
    this.#deps.limitCache(cacheBytes - Math.max(0, Math.min(neededBytes - ownBytes, cacheBytes / 2)));
    this.#deps.limitReads(neededBytes > limitBytes ? READS_OF_CLOSED_FILES : Number.POSITIVE_INFINITY);
    if (neededBytes > limitBytes && !this.#hasWarned) {
      this.#hasWarned = true;
      this.#deps.log.warn(
        { neededBytes, limitBytes },
        "the database has more SST files than this node can keep open, so uncached reads are slow: raise its memory limit",
      );
    }
    if (use.needsReopening) await this.#deps.reopen();
  }
}
