/**
 * Wraps the node's RocksDB store, and adds three things:
 *
 * - It reports all damage that a read finds, so that callers need not.
 * - It reports its point reads to the disk meter.
 * - It refuses a database that has lost synced batches (batch-marks.ts).
 */

import { assert, present } from "../base/assert.ts";
import { type DiskCalls, UNWATCHED_CALLS } from "../base/files/disk-calls.ts";
import type { FileUse } from "../engine/rocksdb/blob-files.ts";
import type { RocksStore } from "../engine/rocksdb/rocksdb-store.ts";
import type { CheckStep, DiskStore } from "../engine/store/disk-store.ts";
import type { StoreStatistics } from "../engine/store/statistics.ts";
import {
  isStoreDamage,
  type RangeRead,
  type RangeSlice,
  type StoreBatch,
  type StoreIterator,
  type StorePin,
  type StoreRange,
  type StoreSnapshot,
  type WriteOptions,
} from "../engine/store/store.ts";
import { BatchMarks } from "./batch-marks.ts";

export interface NodeStoreDeps {
  /** The directory of the store's database. */
  readonly location: string;
  readonly onDamage: (error: unknown) => void;
  /** False while a compaction could fill the disk. `compact` then does nothing, and DiskReclaimer does the work later. */
  readonly mayCompact?: () => boolean;
  readonly calls?: DiskCalls;
}

export class NodeStore implements DiskStore {
  readonly #disk: RocksStore;
  readonly #deps: NodeStoreDeps;
  readonly #calls: DiskCalls;
  /**
   * Numbers the synced batches, so that lost batches are detected.
   * Created at the first `open`, and kept when the database reopens.
   */
  #marks: BatchMarks | undefined;

  constructor(disk: RocksStore, deps: NodeStoreDeps) {
    this.#disk = disk;
    this.#deps = deps;
    this.#calls = deps.calls ?? UNWATCHED_CALLS;
  }

  get damageAtOpen(): DiskStore["damageAtOpen"] {
    return this.#disk.damageAtOpen;
  }

  get memtableBytes(): number {
    return this.#disk.memtableBytes;
  }

  async open(): Promise<void> {
    await this.#disk.open();
    try {
      this.#marks ??= await BatchMarks.verify(this.#disk, this.#deps.location);
    } catch (error) {
      await this.#disk.close();
      throw error;
    }
  }

  async close(): Promise<void> {
    await this.#disk.close();
    await this.#marks?.idle();
  }

  getSync(key: Buffer): Buffer | undefined {
    this.#calls.begin("other");
    try {
      return this.#disk.getSync(key);
    } catch (error) {
      return this.#rethrow(error);
    } finally {
      this.#calls.end();
    }
  }

  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    return this.#calls.watch("read", this.#disk.getMany(keys)).catch(this.#rethrow);
  }

  newBatch(): StoreBatch {
    return this.#disk.newBatch();
  }

  async write(batch: StoreBatch, options: WriteOptions): Promise<void> {
    const write = (addMark?: (batch: StoreBatch) => void) => {
      addMark?.(batch);
      return this.#disk.write(batch, options);
    };
    const isMarked = options.sync && !options.mayBeSplit && batch.operationCount > 0;
    await (isMarked && this.#marks !== undefined ? this.#marks.write(write) : write()).catch(this.#rethrow);
  }

  /** The mark goes into the last batch, so it is stored only if all the others are. */
  async writeBulk(batches: AsyncIterable<StoreBatch>): Promise<void> {
    const marks = present(this.#marks, "the marks of an open store");
    await marks.write((addMark) => this.#disk.writeBulk(markLast(batches, addMark))).catch(this.#rethrow);
  }

  snapshot(): StoreSnapshot {
    return this.#disk.snapshot();
  }

  pin(snapshot?: StoreSnapshot): StorePin {
    const pin = this.#disk.pin(snapshot);
    return { getMany: (keys) => pin.getMany(keys).catch(this.#rethrow), close: () => pin.close() };
  }

  iterate(range: StoreRange, snapshot?: StoreSnapshot): StoreIterator {
    const iterator = this.#disk.iterate(range, snapshot);
    return {
      next: (count, maxBytes) => iterator.next(count, maxBytes).catch(this.#rethrow),
      close: () => iterator.close(),
    };
  }

  readRanges(reads: readonly RangeRead[]): Promise<readonly RangeSlice[]> {
    return this.#disk.readRanges(reads).catch(this.#rethrow);
  }

  async compact(range: StoreRange): Promise<void> {
    if (this.#deps.mayCompact?.() !== false) await this.compactUnchecked(range);
  }

  async flushMemtable(): Promise<void> {
    if (this.#deps.mayCompact?.() !== false) await this.#disk.flushMemtable().catch(this.#rethrow);
  }

  /** Compacts a range without asking `mayCompact`. The caller must have checked the free space. */
  compactUnchecked(range: StoreRange): Promise<void> {
    return this.#disk.compact(range).catch(this.#rethrow);
  }

  /** Compacts the whole database (see Compactor). */
  compactAll(isForced: boolean): Promise<void> {
    return this.#disk.compactAll(isForced).catch(this.#rethrow);
  }

  fileUse(): Promise<FileUse> {
    return this.#disk.fileUse();
  }

  approximateSize(range: StoreRange): Promise<number> {
    return this.#disk.approximateSize(range);
  }

  check(from: string | undefined): Promise<CheckStep> {
    return this.#disk.check(from).catch(this.#rethrow);
  }

  statistics(): Promise<StoreStatistics> {
    return this.#disk.statistics();
  }

  readonly #rethrow = (error: unknown): never => {
    if (isStoreDamage(error)) this.#deps.onDamage(error);
    throw error;
  };
}

async function* markLast(
  batches: AsyncIterable<StoreBatch>,
  addMark: (batch: StoreBatch) => void,
): AsyncGenerator<StoreBatch> {
  let last: StoreBatch | undefined;
  for await (const batch of batches) {
    if (last !== undefined) yield last;
    last = batch;
  }
  assert(last !== undefined, "a bulk write has a batch");
  addMark(last);
  yield last;
}
