/**
 * Wraps the store of the node's storage engine, and adds four things:
 *
 * - It reports all damage that a read finds, so that callers need not.
 * - It reports its point reads to the disk meter.
 * - It refuses a database that has lost synced batches (batch-marks.ts).
 * - It can postpone the choice of the engine until the first write.
 *   RocksDB needs feature level 3, but a new cluster's nodes create their directories before the cluster has a level.
 *   Until the first write, the directory holds an empty LevelDB database, which earlier releases can open.
 */

import { type DiskCalls, UNWATCHED_CALLS } from "../base/files/disk-calls.ts";
import type { FileUse } from "../engine/rocksdb/blob-files.ts";
import { RocksStore } from "../engine/rocksdb/rocksdb-store.ts";
import { type CheckStep, type DiskStore, storeError } from "../engine/store/disk-store.ts";
import { PackedBatch, unpack } from "../engine/store/packed-batch.ts";
import { NO_STATISTICS, type StoreStatistics } from "../engine/store/statistics.ts";
import {
  isStoreDamage,
  type RangeRead,
  type RangeSlice,
  type Store,
  type StoreBatch,
  type StoreIterator,
  type StorePin,
  type StoreRange,
  type StoreSnapshot,
  type WriteOptions,
} from "../engine/store/store.ts";
import { BatchMarks } from "./batch-marks.ts";
import { ALL_KEYS } from "./conversion.ts";
import { EmptyStore } from "./empty-store.ts";

export interface NodeStoreDeps {
  readonly location: string;
  /** Creates the store for the directory's engine, without opening it. */
  readonly create: () => DiskStore;
  /**
   * Called before the first write to a database that was empty when it was opened.
   * The database is closed during the call, and may be replaced.
   */
  readonly beforeFirstWrite: (() => Promise<void>) | undefined;
  readonly onDamage: (error: unknown) => void;
  /** False while a compaction could fill the disk. `compact` then does nothing, and DiskReclaimer does the work later. */
  readonly mayCompact?: () => boolean;
  readonly calls?: DiskCalls;
}

/** A batch that was created before the engine was chosen. */
class EarlyBatch extends PackedBatch {}

export class NodeStore implements DiskStore {
  readonly #deps: NodeStoreDeps;
  readonly #calls: DiskCalls;
  #disk: DiskStore | undefined;
  /**
   * Numbers the synced batches, so that lost batches are detected.
   * Created at the first `open`, and kept when the database reopens.
   */
  #marks: BatchMarks | undefined;
  /** Answers reads until the engine is chosen. */
  #empty: EmptyStore | undefined;
  readonly #emptySnapshots = new WeakMap<StoreSnapshot, EmptyStore>();
  #choosing: Promise<void> | undefined;
  #isChosen: boolean;

  constructor(deps: NodeStoreDeps) {
    this.#deps = deps;
    this.#calls = deps.calls ?? UNWATCHED_CALLS;
    this.#isChosen = deps.beforeFirstWrite === undefined;
  }

  /** The engine's own store. Undefined until the engine is chosen. */
  get disk(): DiskStore | undefined {
    return this.#isChosen ? this.#disk : undefined;
  }

  get damageAtOpen(): DiskStore["damageAtOpen"] {
    return this.disk?.damageAtOpen;
  }

  async open(): Promise<void> {
    this.#disk ??= this.#deps.create();
    await this.#disk.open();
    try {
      this.#marks ??= await BatchMarks.verify(this.#disk, this.#deps.location);
    } catch (error) {
      await this.#disk.close();
      throw error;
    }
    this.#isChosen ||= await hasKeys(this.#disk);
    if (this.#isChosen) return;
    await this.#disk.close();
    this.#disk = undefined;
    this.#empty = new EmptyStore({ isOpen: true });
  }

  async close(): Promise<void> {
    await this.#choosing?.catch(() => undefined);
    await this.#empty?.close();
    this.#empty = undefined;
    await this.#disk?.close();
    await this.#marks?.idle();
  }

  getSync(key: Buffer): Buffer | undefined {
    this.#calls.begin("other");
    try {
      return this.#current.getSync(key);
    } catch (error) {
      return this.#rethrow(error);
    } finally {
      this.#calls.end();
    }
  }

  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    return this.#calls.watch("read", this.#current.getMany(keys)).catch(this.#rethrow);
  }

  newBatch(): StoreBatch {
    return this.#empty === undefined ? this.#current.newBatch() : new EarlyBatch();
  }

  async write(batch: StoreBatch, options: WriteOptions): Promise<void> {
    if (!(batch instanceof EarlyBatch)) return await this.#writeOwn(batch, options).catch(this.#rethrow);
    if (batch.operationCount === 0) return;
    if (this.#empty !== undefined) this.#choosing ??= this.#choose();
    await this.#choosing;
    const own = this.#current.newBatch();
    unpack(batch.take(), own);
    await this.write(own, options);
  }

  snapshot(): StoreSnapshot {
    const snapshot = this.#current.snapshot();
    if (this.#empty !== undefined) this.#emptySnapshots.set(snapshot, this.#empty);
    return snapshot;
  }

  pin(snapshot?: StoreSnapshot): StorePin {
    const pin = this.#ownerOf(snapshot).pin(snapshot);
    return { getMany: (keys) => pin.getMany(keys).catch(this.#rethrow), close: () => pin.close() };
  }

  iterate(range: StoreRange, snapshot?: StoreSnapshot): StoreIterator {
    const iterator = this.#ownerOf(snapshot).iterate(range, snapshot);
    return {
      next: (count, maxBytes) => iterator.next(count, maxBytes).catch(this.#rethrow),
      close: () => iterator.close(),
    };
  }

  readRanges(reads: readonly RangeRead[]): Promise<readonly RangeSlice[]> {
    return this.#current.readRanges(reads).catch(this.#rethrow);
  }

  async compact(range: StoreRange): Promise<void> {
    if (this.#deps.mayCompact?.() !== false) await this.compactUnchecked(range);
  }

  async flushMemtable(): Promise<void> {
    if (this.#deps.mayCompact?.() !== false) await this.#current.flushMemtable?.().catch(this.#rethrow);
  }

  /** Compacts a range without asking `mayCompact`. The caller must have checked the free space. */
  compactUnchecked(range: StoreRange): Promise<void> {
    return this.#current.compact(range).catch(this.#rethrow);
  }

  /** Compacts the whole database (see Compactor). It does nothing with LevelDB, because only RocksDB's blob files need it. */
  async compactAll(isForced: boolean): Promise<void> {
    if (this.disk instanceof RocksStore) await this.disk.compactAll(isForced).catch(this.#rethrow);
  }

  async fileUse(): Promise<FileUse> {
    if (this.disk instanceof RocksStore) return await this.disk.fileUse();
    return { sstBytes: await this.approximateSize(ALL_KEYS), blobs: [], unfinishedBytes: 0 };
  }

  async approximateSize(range: StoreRange): Promise<number> {
    return (await this.disk?.approximateSize(range)) ?? 0;
  }

  async check(from: string | undefined): Promise<CheckStep> {
    return (await this.disk?.check(from).catch(this.#rethrow)) ?? { next: undefined, sizeBytes: 0, share: 0 };
  }

  async statistics(): Promise<StoreStatistics> {
    return (await this.disk?.statistics()) ?? NO_STATISTICS;
  }

  #writeOwn(batch: StoreBatch, options: WriteOptions): Promise<void> {
    const write = () => this.#current.write(batch, options);
    const isMarked = options.sync && !options.mayBeSplit && batch.operationCount > 0;
    return isMarked && this.#marks !== undefined ? this.#marks.write(batch, write) : write();
  }

  get #current(): Store {
    return this.#empty ?? this.#disk ?? CLOSED;
  }

  #ownerOf(snapshot: StoreSnapshot | undefined): Store {
    return (snapshot && this.#emptySnapshots.get(snapshot)) ?? this.#current;
  }

  async #choose(): Promise<void> {
    try {
      await this.#deps.beforeFirstWrite?.();
      const disk = this.#deps.create();
      await disk.open();
      [this.#disk, this.#empty, this.#isChosen] = [disk, undefined, true];
    } catch (error) {
      throw storeError(error, "creating it", this.#deps.location);
    } finally {
      this.#choosing = undefined;
    }
  }

  readonly #rethrow = (error: unknown): never => {
    if (isStoreDamage(error)) this.#deps.onDamage(error);
    throw error;
  };
}

/** Refuses every call, as a closed store does. */
const CLOSED = new EmptyStore({ isOpen: false });

async function hasKeys(store: DiskStore): Promise<boolean> {
  const iterator = store.iterate(ALL_KEYS);
  try {
    return (await iterator.next(1)).length > 0;
  } finally {
    await iterator.close();
  }
}
