/**
 * Keeps the indexes and Bloom filters of RocksDB's open SST files from exhausting the node's memory. No cache limits their size.
 * - As they grow, the record cache is shrunk to make room.
 * - Near their limit (limits/index-limit.ts), the database is reopened with settings that save memory (engine/rocksdb/tuning.ts).
 *
 * The memory check for large commands needs no adjustment, because it measures the whole process.
 */

import { type Clock, every, type RepeatingTimer } from "../base/clock.ts";
import type { Service } from "../base/lifecycle.ts";
import type { Logger } from "../base/log.ts";
import type { IndexUse } from "../engine/rocksdb/rocksdb-store.ts";
import { cacheBytesBeside, indexLimitBytes, recommendMemory } from "../limits/index-limit.ts";
import type { NodeLimits } from "../limits/node-limits.ts";
import { type IndexReport, isIndexMemoryLow } from "../meta/reports/index-report.ts";

const MEASURE_EVERY_MS = 2000;
/**
 * The limit on concurrent reads when the database has more SST files than it can keep open.
 * Reading a closed file loads its index into memory. That work is CPU-bound, so more concurrency would not help.
 */
const READS_OF_CLOSED_FILES = 4;

const WARNINGS = {
  low: "the database's indexes are outgrowing this node's memory: raise its memory limit to recommendedBytes",
  noFilters:
    "the database's Bloom filters do not fit in memory, so uncached reads and new keys are slower: raise the memory limit to recommendedBytes",
  closedFiles:
    "the database has more SST files than this node can keep open, so uncached reads are slow: raise its memory limit",
};

export interface IndexMemoryOptions extends Pick<NodeLimits, "memory" | "ioThreads"> {
  /** The cache size that the user has set with the option `cacheBytes`, or 0 if it is not set. */
  readonly chosenCacheBytes: number;
}

export interface IndexMemoryDeps {
  readonly clock: Clock;
  readonly log: Pick<Logger, "warn">;
  /** Measures the memory that the SST files' indexes and filters use. */
  readonly indexUse: () => Promise<IndexUse>;
  readonly limitCache: (sizeBytes: number) => void;
  /** Limits the reads that run at once. */
  readonly limitReads: (count: number) => void;
  readonly reopen: () => Promise<void>;
}

export class IndexMemory implements Service {
  /** The memory that the indexes need, and their limit, as last measured. */
  report: IndexReport | undefined;
  readonly #options: IndexMemoryOptions;
  readonly #deps: IndexMemoryDeps;
  #timer: RepeatingTimer | undefined;
  /** The warnings that were logged since the memory became low. */
  readonly #warned = new Set<string>();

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
    // Skip this measurement if it fails. That is expected while the database is closed to recover from a full disk.
    const use = await this.#deps.indexUse().catch(() => undefined);
    if (use === undefined) return;
    const { memory, chosenCacheBytes, ioThreads } = this.#options;
    const [neededBytes, limitBytes] = [Math.round(use.fullBytes), indexLimitBytes(memory)];
    const recommendedBytes = recommendMemory(neededBytes, chosenCacheBytes, ioThreads);
    this.report = { neededBytes, limitBytes, recommendedBytes };
    const hasClosedFiles = !use.hasFilters && use.presentBytes > limitBytes;
    this.#deps.limitCache(cacheBytesBeside(memory, use.presentBytes));
    this.#deps.limitReads(hasClosedFiles ? READS_OF_CLOSED_FILES : Number.POSITIVE_INFINITY);
    if (!isIndexMemoryLow(this.report, this.#warned.size > 0)) this.#warned.clear();
    else if (hasClosedFiles) this.#warnOnce(WARNINGS.closedFiles);
    else this.#warnOnce(use.hasFilters ? WARNINGS.low : WARNINGS.noFilters);
    if (use.needsReopening) await this.#deps.reopen();
  }

  #warnOnce(message: string): void {
    if (!this.#warned.has(message)) this.#deps.log.warn({ ...this.report }, message);
    this.#warned.add(message);
  }
}
