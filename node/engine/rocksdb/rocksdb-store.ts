/**
 * The Store implementation for RocksDB. The main thread has its own database handle for point reads.
 * All other work would block it, and runs on a second thread (database-host.ts).
 * That thread handles calls in order, so a snapshot or iterator never sees a batch that was written after its creation.
 *
 * Invariants
 * 1. Every error that leaves this file is an OperatingError.
 * 2. Batches are committed one at a time. The next batch is prepared while the previous batch is being synced.
 *    After a batch has failed, every write fails until the store is reopened.
 * 3. `close` waits for the reads and writes in flight, and ends all snapshots and iterators.
 * 4. The addon gets only an absolute path without links. With a relative path that does not exist yet, its second handle would
 *    open a second database on the same files. With a link, a forced close would rename only the link, and delete the files.
 */

import { assert } from "../../base/assert.ts";
import type { OperatingError } from "../../base/errors.ts";
import { followLinks } from "../../base/files/links.ts";
import { SerialQueue } from "../../base/serial-queue.ts";
import {
  type CheckStep,
  type DiskStore,
  damagedFileError,
  notOpenError,
  refuseDamagedLog,
  storeError,
} from "../store/disk-store.ts";
import { bufferOf, type Chunks, entriesOf, freeChunks, PackedBatch } from "../store/packed-batch.ts";
import { unpackSlices } from "../store/range-slice.ts";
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
  WriteOptions,
} from "../store/store.ts";
import type { WriteMode } from "./batch-writer.ts";
import { loadBinding, type NativeDatabase, readMany } from "./binding.ts";
import type { FileUse } from "./blob-files.ts";
import type { SentRange, SentRead } from "./database-host.ts";
import { PointReader } from "./point-reader.ts";
import { StoreThread } from "./store-thread.ts";
import {
  allOpenFiles,
  type IndexNeed,
  nativeOptions,
  type OpenFiles,
  type RocksTuning,
  reviseOpenFiles,
} from "./tuning.ts";

export interface RocksStoreOptions {
  /** The database's directory. It is created if it is missing. */
  readonly location: string;
  readonly tuning: RocksTuning;
  /** Called after each range read, with the number and the total size of the buffers that hold its entries. */
  readonly onIterated?: (count: number, sizeBytes: number) => void;
}

/** Reports how much memory the indexes and Bloom filters of the SST files need. */
export interface IndexUse extends Pick<IndexNeed, "presentBytes" | "fullBytes"> {
  readonly hasFilters: boolean;
  /** Whether the store should be reopened, to adapt its Bloom filters and its number of open files to the memory budget. */
  readonly needsReopening: boolean;
}

/** The store's state between one `open` and the next `close`. */
interface Opening {
  readonly thread: StoreThread;
  readonly database: NativeDatabase;
  readonly points: PointReader;
  readonly files: OpenFiles;
  /**
   * The number of reads in flight, for which `close` waits.
   * It is a counter because a Set of promises would keep their values in memory until a full GC (reads/pending-reads.ts).
   */
  readCount: number;
  onReadsEnded?: () => void;
  refusal?: OperatingError;
}

class RocksBatch extends PackedBatch {
  readonly opening: Opening;

  constructor(opening: Opening) {
    super();
    this.opening = opening;
  }
}

interface RocksSnapshot extends StoreSnapshot {
  readonly id: number;
  readonly opening: Opening;
}

export class RocksStore implements DiskStore {
  damageAtOpen: OperatingError | undefined;
  readonly #options: RocksStoreOptions;
  readonly #statistics = new StatisticsSum();
  #opening: Opening | undefined;
  /** Serializes the commits. The next commit may start once the previous batch is committed and its sync has been requested. */
  readonly #commits = new SerialQueue();
  #syncing: Promise<unknown> = Promise.resolve();
  #lastId = 0;
  /**
   * The settings that `indexUse` last recommended. The next `open` starts from them.
   * `open` cannot rely on its own memory estimate, which is slightly lower, and so might choose the old settings again.
   */
  #revised: OpenFiles | undefined;

  /** @throws OperatingError `EngineUnavailable` if RocksDB's native addon cannot be loaded. */
  constructor(options: RocksStoreOptions) {
    loadBinding();
    this.#options = options;
  }

  get memtableBytes(): number {
    return this.#options.tuning.memtableBytes;
  }

  async open(): Promise<void> {
    assert(this.#opening === undefined, "a store is opened once before it is closed");
    const { location, tuning } = this.#options;
    const thread = new StoreThread();
    try {
      await refuseDamagedLog(location);
      const path = followLinks(location);
      const files = await thread.call("open", [path, tuning, this.#revised ?? allOpenFiles(tuning)]);
      const lostBytes = await thread.call("lostBlobBytes", []);
      const lost = { path: "*.blob", reason: `${lostBytes} bytes are gone, so a blob file is missing or truncated` };
      this.damageAtOpen = lostBytes > 0 ? damagedFileError(lost, "opening it", location) : undefined;
      const database = new (loadBinding().Database)();
      database.open(path, nativeOptions(tuning, files));
      this.#opening = { thread, database, points: new PointReader(database), files, readCount: 0 };
    } catch (thrown) {
      await thread.stop();
      throw storeError(thrown, "opening it", location);
    }
  }

  async close(): Promise<void> {
    const opening = this.#opening;
    if (opening === undefined) return;
    this.#opening = undefined;
    const { promise: readsEnded, resolve } = Promise.withResolvers<void>();
    opening.onReadsEnded = resolve;
    await Promise.allSettled([this.#commits.settled(), opening.readCount > 0 && readsEnded]);
    await this.#syncing;
    opening.database.close();
    await this.#convert("closing it", opening.thread.call("close", [])).finally(() => opening.thread.stop());
  }

  getSync(key: Buffer): Buffer | undefined {
    try {
      return this.#opened().points.get(key);
    } catch (thrown) {
      throw storeError(thrown, "reading", this.#options.location);
    }
  }

  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    return this.#read(this.#opening, "reading", ({ database }) => readMany(database, keys));
  }

  newBatch(): StoreBatch {
    return new RocksBatch(this.#opened());
  }

  async write(batch: StoreBatch, options: WriteOptions): Promise<void> {
    assert(batch instanceof RocksBatch, "a batch is written by the store that made it");
    const opening = this.#opened(batch.opening);
    const chunks = batch.take();
    const refuse = (error: OperatingError) => {
      opening.refusal ??= error;
    };
    let synced: Promise<void> | undefined;
    const committed = this.#commits.run(async () => {
      // An empty batch needs no sync of its own, but must wait for the syncs of earlier batches.
      if (chunks.length === 0) await this.#syncing;
      await this.#commit(opening, chunks, options.mayBeSplit ? "split" : "atomic");
      if (!options.sync || chunks.length === 0) return;
      synced = this.#convert("writing", opening.thread.call("sync", []));
      this.#syncing = synced.catch(refuse);
    });
    committed.catch(refuse);
    await committed;
    await synced;
  }

  async writeBulk(batches: AsyncIterable<StoreBatch>): Promise<void> {
    const opening = this.#opened();
    await this.#commits.run(() =>
      this.#commitBulk(opening, batches).catch((thrown: unknown) => {
        const error = storeError(thrown, "writing", this.#options.location);
        opening.refusal ??= error;
        throw error;
      }),
    );
  }

  snapshot(): StoreSnapshot {
    const opening = this.#opened();
    const id = ++this.#lastId;
    // An error can be ignored here, because every use of the snapshot will fail too.
    opening.thread.call("openSnapshot", [id]).catch(() => undefined);
    const snapshot: RocksSnapshot = { id, opening, close: this.#closer(opening, "releaseSnapshot", id) };
    return snapshot;
  }

  pin(snapshot?: StoreSnapshot): StorePin {
    const { id, opening } = (snapshot ?? this.snapshot()) as RocksSnapshot;
    if (snapshot !== undefined)
      this.#opened(opening)
        .thread.call("holdSnapshot", [id])
        .catch(() => undefined);
    const read = async (keys: readonly Buffer[]) => {
      const values = await opening.thread.call("readSnapshot", [id, keys.map(copyOf)]);
      return values.map((value) => value && bufferOf(value));
    };
    return {
      getMany: (keys) => this.#read(opening, "reading", () => read(keys)),
      close: this.#closer(opening, "releaseSnapshot", id),
    };
  }

  iterate(range: StoreRange, snapshot?: StoreSnapshot): StoreIterator {
    const source = snapshot as RocksSnapshot | undefined;
    const opening = this.#opened(source?.opening);
    const id = ++this.#lastId;
    const opened = opening.thread.call("openIterator", [id, toSent(range), source?.id]);
    opened.catch(() => undefined);
    const { valueBytes = Number.POSITIVE_INFINITY } = range;
    let leftCount = range.limit ?? Number.POSITIVE_INFINITY;
    const read = async (count: number, maxBytes: number): Promise<readonly StoreEntry[]> => {
      if (count === 0) return [];
      const [, { chunks, isEnd }] = await Promise.all([
        opened,
        opening.thread.call("readIterator", [id, { count, maxBytes, valueBytes }]),
      ]);
      const entries = this.#entriesOf(chunks);
      leftCount = isEnd ? 0 : leftCount - entries.length;
      return entries;
    };
    return {
      next: (count, maxBytes = Number.POSITIVE_INFINITY) =>
        this.#read(opening, "reading a range", () => read(Math.min(count, leftCount), maxBytes)),
      close: this.#closer(opening, "closeIterator", id),
    };
  }

  readRanges(reads: readonly RangeRead[]): Promise<readonly RangeSlice[]> {
    return this.#read(this.#opening, "reading a range", async ({ thread }) => {
      const packed = await thread.call("readRanges", [reads.map(toSentRead)]);
      const sizeBytes = packed.chunks.reduce((sum, { buffer }) => sum + buffer.byteLength, 0);
      this.#options.onIterated?.(packed.chunks.length, sizeBytes);
      return unpackSlices(packed);
    });
  }

  async compact(range: StoreRange): Promise<void> {
    const { thread, refusal } = this.#opened();
    if (refusal === undefined) await this.#convert("compacting", thread.call("compact", [toSent(range)]));
  }

  async flushMemtable(): Promise<void> {
    const { thread, refusal } = this.#opened();
    if (refusal === undefined) await this.#convert("flushing", thread.call("flushMemtable", []));
  }

  /** Compacts the whole database. With `isForced`, it also rewrites the last level and all live values in blob files. */
  async compactAll(isForced: boolean): Promise<void> {
    const { thread, refusal } = this.#opened();
    if (refusal !== undefined) throw refusal;
    await this.#convert("compacting", thread.call("compactAll", [isForced]));
  }

  approximateSize(range: StoreRange): Promise<number> {
    return this.#read(this.#opening, "measuring a range", ({ thread }) =>
      thread.call("approximateSize", [toSent(range)]),
    );
  }

  check(from: string | undefined): Promise<CheckStep> {
    return this.#read(this.#opening, "checking it", ({ thread }) => thread.call("check", [from]));
  }

  statistics(): Promise<StoreStatistics> {
    return this.#read(this.#opening, "reading its statistics", async (opening) =>
      this.#statistics.update(opening, await opening.thread.call("statistics", [])),
    );
  }

  indexUse(): Promise<IndexUse> {
    return this.#read(this.#opening, "measuring its indexes", async ({ thread, files }) => {
      const need = await thread.call("indexNeed", [files]);
      const revised = reviseOpenFiles(this.#options.tuning, files, need);
      this.#revised = revised ?? this.#revised;
      return { ...need, hasFilters: files.filterBits > 0, needsReopening: revised !== undefined };
    });
  }

  fileUse(): Promise<FileUse> {
    return this.#read(this.#opening, "measuring its files", ({ thread }) => thread.call("fileUse", []));
  }

  /**
   * Returns the state of the open database, or throws if the database is closed.
   * For a batch or snapshot, pass the Opening in which it was created.
   * The call then also throws if the database was reopened since.
   */
  #opened(of = this.#opening): Opening {
    if (of === undefined || of !== this.#opening) throw notOpenError(this.#options.location);
    return of;
  }

  async #commit({ thread, refusal }: Opening, chunks: Chunks, mode: WriteMode): Promise<void> {
    if (refusal !== undefined) {
      freeChunks(chunks);
      throw refusal;
    }
    if (chunks.length > 0) await this.#convert("writing", thread.call("write", [chunks, mode], chunks));
  }

  /** The caller produces each batch while the previous one is being committed. */
  async #commitBulk(opening: Opening, batches: AsyncIterable<StoreBatch>): Promise<void> {
    let committing = Promise.resolve();
    try {
      for await (const batch of batches) {
        assert(
          batch instanceof RocksBatch && batch.opening === opening,
          "a batch is written by the store that made it",
        );
        await committing;
        committing = this.#commit(opening, batch.take(), "bulk");
        // The error is thrown where the commit is awaited, and must not count as unhandled until then.
        committing.catch(() => undefined);
      }
    } finally {
      await committing;
    }
    await opening.thread.call("endBulk", []);
  }

  async #read<T>(of: Opening | undefined, doing: string, read: (opening: Opening) => Promise<T>): Promise<T> {
    const opening = this.#opened(of);
    const reading = read(opening);
    opening.readCount++;
    try {
      return await reading;
    } catch (thrown) {
      throw storeError(thrown, doing, this.#options.location);
    } finally {
      if (--opening.readCount === 0) opening.onReadsEnded?.();
    }
  }

  /** Returns an idempotent `close` function. It need not wait for the store's thread, which handles all calls in order. */
  #closer(opening: Opening, method: "releaseSnapshot" | "closeIterator", id: number): () => Promise<void> {
    let isClosed = false;
    return async () => {
      if (!isClosed && opening === this.#opening) opening.thread.call(method, [id]).catch(() => undefined);
      isClosed = true;
    };
  }

  #entriesOf(chunks: Chunks): StoreEntry[] {
    const sizeBytes = chunks.reduce((sum, { length }) => sum + length, 0);
    this.#options.onIterated?.(chunks.length, sizeBytes);
    return entriesOf(chunks);
  }

  #convert<T>(doing: string, work: Promise<T>): Promise<T> {
    return work.catch((thrown: unknown) => {
      throw storeError(thrown, doing, this.#options.location);
    });
  }
}

/** Copies a key into its own memory. Sending a pooled Buffer to another thread would copy its whole pool. */
function copyOf(key: Buffer): Uint8Array {
  return new Uint8Array(key);
}

function toSentRead({ gte, lt, limit, maxBytes, isReverse }: RangeRead): SentRead {
  return { gte: gte.toString("latin1"), lt: lt.toString("latin1"), limit, maxBytes, isReverse };
}

function toSent({ gte, lt, readAheadBytes }: StoreRange): SentRange {
  return { gte: copyOf(gte), lt: copyOf(lt), readAheadBytes };
}
