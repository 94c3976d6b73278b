/**
 * The Store implementation for LevelDB (base/files/level-database.ts).
 * Invariants
 * - Every error that leaves this file is an OperatingError.
 * - `close` waits for the operations in flight. The same object can then be opened again.
 * - After an ENOSPC, every write fails with that error until the store is reopened.
 *   LevelDB 1.20 might accept such a write, append it after a torn record in its log, and lose it at the next opening.
 */

import { assert } from "../../base/assert.ts";
import type { OperatingError } from "../../base/errors.ts";
import { createLevelDatabase, type LevelDatabase } from "../../base/files/level-database.ts";
import { findShortTable, listLevelTables } from "../../base/level-files/level-tables.ts";
import { SerialQueue } from "../../base/serial-queue.ts";
import { LEVEL_TABLE_BYTES, openTablesWithin } from "../engine-options.ts";
import {
  type CheckStep,
  type DiskStore,
  damagedFileError,
  notOpenError,
  refuseDamagedLog,
  storeError,
} from "../store/disk-store.ts";
import { sliceOf } from "../store/range-slice.ts";
import { StatisticsSum, type StoreStatistics } from "../store/statistics.ts";
import type {
  RangeRead,
  RangeSlice,
  StoreBatch,
  StoreEntry,
  StoreIterator,
  StorePin,
  StoreRange,
  StoreSnapshot,
} from "../store/store.ts";
import { InfoLog } from "./info-log.ts";
import { type IteratorEvents, LevelIterator, type NativeIterator } from "./level-iterator.ts";
import { TableCheck } from "./table-check.ts";

export interface LevelStoreOptions extends IteratorEvents {
  /** The database's directory. It is created if it is missing. */
  readonly location: string;
  /**
   * The size of a memtable. Up to two are in memory. A memtable of 16 MiB holds two of the largest flush batches, and causes a
   * quarter as many compactions as LevelDB's default of 4 MiB.
   */
  readonly memtableBytes: number;
  /** The size of LevelDB's block cache. It can be small, because the record cache and the OS page cache also hold the data. */
  readonly blockCacheBytes: number;
  /**
   * How many SST files LevelDB keeps open (see `openTablesWithin`). This can exceed the available file descriptors:
   * - LevelDB 1.20 memory-maps the first thousand files, and closes their descriptors.
   * - Further files keep a descriptor each, until they use a fifth of the process's limit.
   * - The remaining files get a temporary descriptor for each read.
   */
  readonly maxOpenFiles?: number;
}

type LevelSnapshotHandle = ReturnType<LevelDatabase["snapshot"]>;

/**
 * Determines the default of `maxOpenFiles`: the indexes of open SST files may take this many times `memtableBytes`.
 * So nodes with little memory, which have smaller memtables, keep fewer files open.
 * A memtable of 16 MiB allows 96 MiB of indexes, which is enough for 3 GB on disk.
 */
const INDEX_BUFFERS = 6;
/** How much an iterator reads at a time on the library's thread. The library's default of 16 KiB holds only four pages. */
const HIGH_WATER_BYTES = 256 * 1024;
/** How many entries a pin reads after each seek. The next requested keys are often among them. */
const PIN_READ_ENTRIES = 8;

/**
 * The internal methods of the library's batch, which let a batch be cleared and reused.
 * The public methods close a batch when it is written. Its native memory, which V8 does not count, is then freed only by a later
 * garbage collection. At full load, 136 MiB of such batches were measured.
 */
interface NativeBatch {
  _put(key: Buffer, value: Buffer): void;
  _del(key: Buffer): void;
  _clear(): void;
  _write(options: { readonly sync: boolean }): Promise<void>;
  close(): Promise<void>;
}

/** How many cleared batches are kept for reuse. Each keeps the capacity of its largest content. */
const MAX_SPARE_BATCHES = 2;
/** A larger batch is not kept for reuse. Normal flush jobs have a few MiB at most, so only a huge value exceeds this. */
const MAX_SPARE_BYTES = 8 * 1024 * 1024;

/**
 * Disables the library's reference counting on a snapshot, so that the snapshot can be closed while its iterators stay open.
 * That is safe, because an iterator holds on to its SST files by itself once it is created.
 *
 * Snapshots must be closed at once to avoid a bug in LevelDB 1.20. While a snapshot is open, a compaction keeps several versions
 * of a key, and may put them into different SST files. If the newer version's file later moves to a deeper level, reads return
 * the older version.
 */
const UNCOUNTED: PropertyDescriptorMap = { ref: { value() {} }, unref: { value() {} } };

class LevelBatchWriter implements StoreBatch {
  sizeBytes = 0;
  operationCount = 0;
  /** The database handle that created the batch. The batch cannot be written after the store was closed or reopened. */
  readonly db: LevelDatabase;
  #native: NativeBatch | undefined;
  readonly #giveBack: (native: NativeBatch, sizeBytes: number) => void;

  constructor(db: LevelDatabase, native: NativeBatch, giveBack: (native: NativeBatch, sizeBytes: number) => void) {
    this.db = db;
    this.#native = native;
    this.#giveBack = giveBack;
  }

  put(key: Buffer, value: Buffer): void {
    this.#open()._put(key, value);
    this.sizeBytes += key.length + value.length;
    this.operationCount++;
  }

  delete(key: Buffer): void {
    this.#open()._del(key);
    this.sizeBytes += key.length;
    this.operationCount++;
  }

  discard(): void {
    this.#giveBack(this.#take(), this.sizeBytes);
  }

  async write(options: { readonly sync: boolean }): Promise<void> {
    const native = this.#take();
    try {
      if (this.operationCount > 0) await native._write(options);
    } finally {
      this.#giveBack(native, this.sizeBytes);
    }
  }

  #open(): NativeBatch {
    assert(this.#native !== undefined, "a batch is written or discarded once, at its end");
    return this.#native;
  }

  #take(): NativeBatch {
    const native = this.#open();
    this.#native = undefined;
    return native;
  }
}

class LevelStoreSnapshot implements StoreSnapshot {
  readonly handle: LevelSnapshotHandle;

  constructor(handle: LevelSnapshotHandle) {
    this.handle = handle;
  }

  async close(): Promise<void> {
    await this.handle.close();
  }
}

export class LevelStore implements DiskStore {
  damageAtOpen: OperatingError | undefined;
  readonly #check: TableCheck;
  readonly #options: LevelStoreOptions;
  readonly #statistics = new StatisticsSum();
  #db: LevelDatabase | undefined;
  /** The info log of the open database. */
  #infoLog: InfoLog | undefined;
  /** Cleared native batches that `newBatch` can reuse. They are dropped when the database closes. */
  #spareBatches: NativeBatch[] = [];
  /** The StoreFull error with which every write fails until the database is reopened. */
  #refusal: OperatingError | undefined;
  /** Serializes the writes, because each write must know whether the previous write hit a full disk. */
  readonly #writes = new SerialQueue();

  constructor(options: LevelStoreOptions) {
    this.#options = options;
    this.#check = new TableCheck(options.location);
  }

  async open(): Promise<void> {
    assert(this.#db === undefined, "a store is opened once before it is closed");
    await refuseDamagedLog(this.#options.location);
    const short = findShortTable(listLevelTables(this.#options.location));
    this.damageAtOpen = short && damagedFileError(short, "opening it", this.#options.location);
    const db = createLevelDatabase(this.#options.location, {
      writeBufferSize: this.#options.memtableBytes,
      cacheSize: this.#options.blockCacheBytes,
      maxFileSize: LEVEL_TABLE_BYTES,
      maxOpenFiles: this.#options.maxOpenFiles ?? openTablesWithin(INDEX_BUFFERS * this.#options.memtableBytes),
    });
    await this.#convert("opening it", () => db.open());
    this.#refusal = undefined;
    this.#db = db;
    this.#infoLog = new InfoLog(this.#options.location);
  }

  async close(): Promise<void> {
    const db = this.#db;
    this.#db = undefined;
    this.#infoLog = undefined;
    this.#spareBatches = [];
    await this.#writes.settled();
    if (db) await this.#convert("closing it", () => db.close());
  }

  getSync(key: Buffer): Buffer | undefined {
    try {
      return this.#opened().getSync(key);
    } catch (thrown) {
      throw storeError(thrown, "reading", this.#options.location);
    }
  }

  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    // The library only reads the list; its type asks for a mutable one.
    return this.#convert("reading", () => this.#opened().getMany<Buffer, Buffer>(keys as Buffer[], {}));
  }

  newBatch(): StoreBatch {
    const db = this.#opened();
    const native = this.#spareBatches.pop() ?? (db.batch() as unknown as NativeBatch);
    return new LevelBatchWriter(db, native, (used, sizeBytes) => {
      used._clear();
      const isKept = this.#db === db && sizeBytes <= MAX_SPARE_BYTES && this.#spareBatches.length < MAX_SPARE_BATCHES;
      if (isKept) this.#spareBatches.push(used);
      else void used.close();
    });
  }

  async write(batch: StoreBatch, options: { readonly sync: boolean }): Promise<void> {
    assert(batch instanceof LevelBatchWriter, "a batch is written by the store that made it");
    // Check here that the database is still open, because the native write does not.
    if (batch.db !== this.#db) throw notOpenError(this.#options.location);
    const written = this.#writes.run(() => this.#convert("writing", () => this.#writeNext(batch, options)));
    written.catch((error: OperatingError) => {
      if (error.code === "StoreFull") this.#refusal = error;
    });
    await written;
  }

  async #writeNext(batch: LevelBatchWriter, options: { readonly sync: boolean }): Promise<void> {
    if (this.#refusal === undefined) return await batch.write(options);
    batch.discard();
    throw this.#refusal;
  }

  snapshot(): StoreSnapshot {
    return new LevelStoreSnapshot(this.#opened().snapshot());
  }

  pin(snapshot?: StoreSnapshot): StorePin {
    const own = snapshot instanceof LevelStoreSnapshot ? undefined : this.#opened().snapshot();
    const iterator = this.#opened().iterator({
      highWaterMarkBytes: HIGH_WATER_BYTES,
      snapshot: Object.create(own ?? (snapshot as LevelStoreSnapshot).handle, UNCOUNTED),
    });
    void own?.close();
    const read = async (keys: readonly Buffer[]) => {
      // Warm the OS page cache on the thread pool first, because the seeks below block this thread.
      await this.getMany(keys);
      const found = new Map<Buffer, Buffer | undefined>();
      let near: readonly (readonly [Buffer, Buffer])[] = [];
      for (const key of keys.toSorted(Buffer.compare)) {
        if ((near.at(-1)?.[0].compare(key) ?? -1) < 0) {
          iterator.seek(key);
          near = await iterator.nextv(PIN_READ_ENTRIES);
        }
        found.set(key, near.find(([other]) => other.equals(key))?.[1]);
      }
      return keys.map((key) => found.get(key));
    };
    return { getMany: (keys) => this.#convert("reading", () => read(keys)), close: () => iterator.close() };
  }

  iterate(range: StoreRange, snapshot?: StoreSnapshot): StoreIterator {
    return this.#iterate(range, false, snapshot);
  }

  readRanges(reads: readonly RangeRead[]): Promise<readonly RangeSlice[]> {
    return this.#convert("reading a range", () => Promise.all(reads.map((read) => this.#readRange(read))));
  }

  async #readRange(read: RangeRead): Promise<RangeSlice> {
    const iterator = this.#iterate(read, read.isReverse);
    const entries: StoreEntry[] = [];
    try {
      for (let sizeBytes = 0; sizeBytes < read.maxBytes; ) {
        // `read.maxBytes` includes keys, but the byte limit of `next` counts only values. So this loop counts the bytes itself.
        // Passing a byte limit of 1 makes `next` return as soon as the library has delivered any value.
        const slice = await iterator.next(read.limit, 1);
        if (slice.length === 0) break;
        for (const entry of slice) {
          entries.push(entry);
          sizeBytes += entry.key.length + entry.value.length;
        }
      }
    } finally {
      await iterator.close();
    }
    const slice = sliceOf(entries, read);
    // If the read stopped at its byte limit, LevelDB may have skipped a damaged block without an error.
    // Read the same entries again with a limit on their count, because reaching that limit does surface the error.
    if (!slice.isEnd && entries.length < read.limit)
      await this.#readRange({ ...read, limit: slice.count, maxBytes: Number.POSITIVE_INFINITY });
    return slice;
  }

  #iterate(range: StoreRange, isReverse: boolean, snapshot?: StoreSnapshot): StoreIterator {
    const own = snapshot instanceof LevelStoreSnapshot ? undefined : this.#opened().snapshot();
    const iterator = this.#opened().iterator({
      gte: range.gte,
      lt: range.lt,
      reverse: isReverse,
      limit: range.limit ?? Number.POSITIVE_INFINITY,
      highWaterMarkBytes: HIGH_WATER_BYTES,
      snapshot: Object.create(own ?? (snapshot as LevelStoreSnapshot).handle, UNCOUNTED),
    });
    void own?.close();
    const slices = new LevelIterator(
      iterator as unknown as NativeIterator,
      range.limit ?? Number.POSITIVE_INFINITY,
      this.#options,
    );
    return {
      next: (count, maxBytes) => this.#convert("reading a range", () => slices.next(count, maxBytes)),
      close: () => slices.close(),
    };
  }

  async compact({ gte, lt }: StoreRange): Promise<void> {
    if (this.#refusal === undefined) await this.#convert("compacting", () => this.#opened().compactRange(gte, lt));
  }

  /** The bytes that the range takes in SST files. */
  approximateSize({ gte, lt }: StoreRange): Promise<number> {
    return this.#convert("measuring a range", () => this.#opened().approximateSize(gte, lt));
  }

  check(from: string | undefined): Promise<CheckStep> {
    return this.#check.step(from);
  }

  statistics(): Promise<StoreStatistics> {
    return this.#convert("reading its statistics", async () => {
      const log = this.#infoLog;
      const reading = await log?.read();
      // Discard the reading if the store was closed meanwhile. The LOG file may already belong to the reopened database.
      if (log === undefined || reading === undefined || log !== this.#infoLog)
        throw notOpenError(this.#options.location);
      return this.#statistics.update(log, reading);
    });
  }

  #opened(): LevelDatabase {
    if (this.#db) return this.#db;
    throw notOpenError(this.#options.location);
  }

  async #convert<T>(doing: string, run: () => Promise<T>): Promise<T> {
    try {
      return await run();
    } catch (thrown) {
      throw storeError(thrown, doing, this.#options.location);
    }
  }
}
