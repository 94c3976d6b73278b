/**
 * Writes a flush job that fills most of a memtable without the database's write-ahead log (WAL).
 * The binlog already has these changes, so the WAL would be a third copy. Flushing the memtable makes the job durable instead.
 *
 * Invariants
 * 1. The binlog is synced before the first batch, because the database may flush any batch on its own.
 * 2. Each batch holds whole slots, so a crash leaves each slot before or after the job.
 * 3. The caller settles the slots only after the last batch is durable. After a failure it reopens the database at once,
 *    because batches may be visible that a later reopening would lose.
 */

import type { FrozenSet } from "../slot-space.ts";
import type { StoreBatch } from "../store/store.ts";
import { assembleBatch, type FlushJobDeps, type FlushPart, splitJob, type WrittenJob } from "./flush-job.ts";
import { isLargePart } from "./pages-ahead.ts";

/**
 * The size of a bulk job, as shares of a memtable. Each job becomes one SST file, and small files cause more compactions.
 * So does a job that overflows its memtable, because the remainder becomes a second file.
 */
const MEMTABLE_SHARE = { least: 1 / 2, most: 7 / 8 };
/** Small batches stay in the CPU cache while the database stages them. */
const BATCHES_PER_MEMTABLE = 64;
/** What a memtable needs for an entry beyond its size in the cache, and for replacing an entry of the expiry index. */
const OVERHEAD_BYTES = { entry: 32, expiry: 128 };

/** Estimates the room that a frozen set takes in a memtable. */
export function measureInMemtable({ list, staleExpiryKeys }: FrozenSet): number {
  return list.sizeBytes + OVERHEAD_BYTES.entry * list.count + OVERHEAD_BYTES.expiry * staleExpiryKeys.count;
}

/** Returns the size, by `measureInMemtable`, up to which slots are added to a job. */
export function bulkLimitBytes(memtableBytes: number): number {
  return MEMTABLE_SHARE.most * memtableBytes;
}

/** Whether the job is worth an SST file of its own. Slots whose pages are written ahead do not count. */
export function isBulkJob(job: readonly FlushPart[], memtableBytes: number): boolean {
  const sizeBytes = job.reduce((sum, part) => sum + (isLargePart(part) ? 0 : measureInMemtable(part.frozen)), 0);
  return sizeBytes >= MEMTABLE_SHARE.least * memtableBytes;
}

/** Resolves when the job is durable. `prepare` is called with each batch before it is written. Rejects with the store's errors. */
export async function writeBulkJob(
  job: readonly FlushPart[],
  deps: FlushJobDeps,
  prepare: (batch: StoreBatch) => void,
): Promise<WrittenJob> {
  const written: FlushPart[] = [];
  let sizeBytes = 0;
  async function* assembleBatches(): AsyncGenerator<StoreBatch> {
    for (const group of splitJob(job, deps.store.memtableBytes / BATCHES_PER_MEMTABLE)) {
      const { batch, parts } = await assembleBatch(group, deps);
      written.push(...parts);
      sizeBytes += batch.sizeBytes;
      prepare(batch);
      yield batch;
    }
  }
  await deps.store.writeBulk(assembleBatches());
  return { parts: written, sizeBytes };
}
