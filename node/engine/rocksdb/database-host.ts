/**
 * The part of RocksStore that runs on the store's own thread. It makes the addon's blocking calls: opening, closing, building
 * batches and iterating.
 * The main thread calls its public methods by messages, which are handled in order. Buffers arrive as Uint8Arrays.
 * The addon's errors are passed on unconverted.
 */

import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { present } from "../../base/assert.ts";
import { SystemClock } from "../../base/clock.ts";
import type { CheckStep } from "../store/disk-store.ts";
import { bufferOf, type Chunks } from "../store/packed-batch.ts";
import { type PackedSlices, SlicePacker } from "../store/range-slice.ts";
import type { StoreStatistics } from "../store/statistics.ts";
import type { RangeRead } from "../store/store.ts";
import { BatchWriter, type WriteHandles, type WriteMode } from "./batch-writer.ts";
import {
  loadBinding,
  type NativeDatabase,
  type NativeIterator,
  type NativeTransaction,
  readMany,
  readProperty,
} from "./binding.ts";
import { findBlobAdvice } from "./blob-advice.ts";
import { BLOB_BYTES, type FileUse, parseBlobFiles } from "./blob-files.ts";
import { BlobReadAhead } from "./blob-read-ahead.ts";
import { Compactor } from "./compactor.ts";
import { forceClose } from "./forced-close.ts";
import { openWithOptionsFile } from "./options-file.ts";
import { RangeReader, type SliceLimits } from "./range-reader.ts";
import { parseStatistics } from "./statistics-text.ts";
import {
  allOpenFiles,
  estimateNeed,
  fitOpenFiles,
  type IndexNeed,
  NO_SST_FILES,
  nativeOptions,
  type OpenFiles,
  type RocksTuning,
  type SstTotals,
} from "./tuning.ts";
import { openDatabaseFiles, WriteBack } from "./write-back.ts";

/** The bytes that one step of a check reads. Steps are short because they block batches and iterators. */
const CHECK_BYTES = 512 * 1024;
const NO_BOUND = Buffer.alloc(0);
const ANY_KEY = Buffer.alloc(1);
const BEHIND_ALL_KEYS = Buffer.of(0xff);

export interface SentRange {
  readonly gte: Uint8Array;
  readonly lt: Uint8Array;
  readonly readAheadBytes?: number | undefined;
}

/** A RangeRead with its bounds as latin1 strings, which are faster than buffers to send between threads. */
export interface SentRead extends Omit<RangeRead, "gte" | "lt"> {
  readonly gte: string;
  readonly lt: string;
}

interface Open extends WriteHandles {
  readonly location: string;
  readonly writer: BatchWriter;
  readonly ranges: RangeReader;
  readonly compactor: Compactor;
  readonly readAhead: BlobReadAhead | undefined;
  readonly writeBack: WriteBack;
}

export class DatabaseHost {
  #open: Open | undefined;
  /** The totals of the SST files, measured when the database was opened. */
  #totals = NO_SST_FILES;
  /** The open snapshots, by the ids that RocksStore assigns. A snapshot is released when it has no users left. */
  readonly #snapshots = new Map<number, { readonly transaction: NativeTransaction; userCount: number }>();
  readonly #iterators = new Map<number, { readonly native: NativeIterator; readonly snapshot: number | undefined }>();

  /**
   * Opens the database with as many open files and as large Bloom filters as `tuning.indexBytes` allows.
   * `most` gives the upper bounds for both. Returns the settings that were chosen.
   */
  open(location: string, tuning: RocksTuning, most: OpenFiles): OpenFiles {
    loadBinding().config({ blockCacheSize: tuning.blockCacheBytes, commitThreads: 1 });
    // Open with the largest settings first, measure the SST files, and reopen with smaller settings if necessary.
    // The first opening cannot use too much memory, because an SST file is loaded only at its first read.
    this.#openWith(location, tuning, most);
    this.#totals = this.#measureSstFiles(tuning, most);
    const fitting = fitOpenFiles(tuning, this.#totals, most);
    if (fitting !== most) {
      void this.close();
      this.#openWith(location, tuning, fitting);
    }
    return fitting;
  }

  /** Closes the database before it returns. The promise resolves once write-back has closed its file too. */
  close(): Promise<void> {
    const { database, withoutWal, compactor, readAhead, writeBack, location } = this.#opened;
    this.#open = undefined;
    compactor.stop();
    readAhead?.stop();
    const stopped = writeBack.stop();
    for (const id of this.#iterators.keys()) this.closeIterator(id);
    for (const { transaction } of this.#snapshots.values()) transaction.abort();
    this.#snapshots.clear();
    // Only the last handle closes the database, and `forceClose` works only on that one.
    withoutWal.close();
    try {
      database.close();
    } catch {
      forceClose(database, location);
    }
    return stopped;
  }

  write(chunks: Chunks, mode: WriteMode): Promise<void> {
    return this.#wakeWriteBack().writer.write(chunks, mode);
  }

  endBulk(): Promise<void> {
    return this.#wakeWriteBack().writer.endBulk();
  }

  sync(): Promise<void> {
    return this.#opened.writer.sync();
  }

  openSnapshot(id: number): void {
    const transaction = new (loadBinding().Transaction)(this.#opened.database, { disableSnapshot: false });
    this.#snapshots.set(id, { transaction, userCount: 1 });
    transaction.getSync(ANY_KEY, loadBinding().constants.ALWAYS_CREATE_NEW_BUFFER_FLAG);
  }

  holdSnapshot(id: number): void {
    present(this.#snapshots.get(id), "an open snapshot").userCount++;
  }

  releaseSnapshot(id: number): void {
    const snapshot = this.#snapshots.get(id);
    if (snapshot === undefined || --snapshot.userCount > 0) return;
    this.#snapshots.delete(id);
    snapshot.transaction.abort();
  }

  async readSnapshot(id: number, keys: readonly Uint8Array[]): Promise<readonly (Uint8Array | undefined)[]> {
    const values = await readMany(present(this.#snapshots.get(id), "an open snapshot").transaction, keys.map(bufferOf));
    // `pika verify` and long commands read the pages of a large value this way, from left to right.
    if (values.some((value) => value !== undefined && value.length >= BLOB_BYTES)) this.#open?.readAhead?.noteScan();
    return values;
  }

  openIterator(id: number, { gte, lt, readAheadBytes }: SentRange, snapshot: number | undefined): void {
    const source = snapshot === undefined ? undefined : present(this.#snapshots.get(snapshot), "an open snapshot");
    const range = { gte: bufferOf(gte), lt: bufferOf(lt), readAheadBytes };
    const native = this.#opened.ranges.open(range, source?.transaction);
    if (source !== undefined) source.userCount++;
    this.#iterators.set(id, { native, snapshot });
  }

  readIterator(id: number, limits: SliceLimits): { chunks: Chunks; isEnd: boolean } {
    const { ranges, readAhead } = this.#opened;
    const { blobCount } = ranges;
    const slice = ranges.read(present(this.#iterators.get(id), "an open iterator").native, limits);
    if (ranges.blobCount > blobCount) readAhead?.noteScan();
    return slice;
  }

  closeIterator(id: number): void {
    const iterator = this.#iterators.get(id);
    this.#iterators.delete(id);
    iterator?.native.return();
    if (iterator?.snapshot !== undefined) this.releaseSnapshot(iterator.snapshot);
  }

  readRanges(reads: readonly SentRead[]): PackedSlices {
    const packer = new SlicePacker();
    for (const read of reads) this.#readRange(read, packer);
    return packer.take();
  }

  compact({ gte, lt }: SentRange): Promise<void> {
    return this.#wakeWriteBack().compactor.compact({ gte: bufferOf(gte), lt: bufferOf(lt) });
  }

  flushMemtable(): Promise<void> {
    return this.#wakeWriteBack().compactor.flushMemtable();
  }

  compactAll(isForced: boolean): Promise<void> {
    return this.#wakeWriteBack().compactor.compactAll(isForced);
  }

  /** Estimates a range's size in SST files. The addon estimates only key counts, so all entries are assumed to have the same size. */
  approximateSize({ gte, lt }: SentRange): number {
    const { database } = this.#opened;
    const { count } = database.estimateCount(bufferOf(gte), bufferOf(lt));
    const all = database.estimateCount(ANY_KEY, BEHIND_ALL_KEYS).count;
    return readProperty(database, "live-sst-files-size") * Math.min(1, count / Math.max(1, all));
  }

  /**
   * Checks the next entries by reading them, since RocksDB verifies each block and blob that it reads.
   * `from` is the key to resume at, in hex. The check asks for no read-ahead, which would then stay on for days.
   */
  check(from: string | undefined): CheckStep {
    const { database, ranges } = this.#opened;
    const iterator = ranges.open({ gte: Buffer.from(from ?? "", "hex"), lt: NO_BOUND });
    let [count, sizeBytes] = [0, 0];
    let next: string | undefined;
    try {
      ranges.visit(iterator, (key, value) => {
        count++;
        sizeBytes += key.length + value.length;
        if (sizeBytes >= CHECK_BYTES) next = `${key.toString("hex")}00`;
        return next === undefined;
      });
    } finally {
      iterator.return();
    }
    // Estimate which share of the database this step has read, once by bytes and once by keys.
    // Use the smaller estimate, because compression inflates the first, and deletions inflate the second.
    const shares = [
      sizeBytes / Math.max(1, this.#fileBytes()),
      count / Math.max(1, readProperty(database, "estimate-num-keys")),
    ];
    return { next, sizeBytes, share: Math.min(1, ...shares) };
  }

  indexNeed(files: OpenFiles): IndexNeed {
    const { database } = this.#opened;
    return estimateNeed(this.#totals, files, {
      fileBytes: readProperty(database, "live-sst-files-size"),
      openBytes: readProperty(database, "estimate-table-readers-mem"),
    });
  }

  statistics(): StoreStatistics {
    const { database } = this.#opened;
    const textOf = (name: string) => database.getDBProperty(`rocksdb.${name}`) ?? "";
    return {
      ...parseStatistics(textOf("cfstats-no-file-histogram"), textOf("dbstats")),
      pendingCompactionBytes: readProperty(database, "estimate-pending-compaction-bytes"),
    };
  }

  fileUse(): FileUse {
    const { database } = this.#opened;
    const isCompacting = readProperty(database, "num-running-compactions") > 0;
    const foundBytes = isCompacting ? this.#measureBlobFiles() : 0;
    // The size of all finished blob files, including obsolete files that iterators still use.
    // Any more on disk is still being written.
    const knownBytes = readProperty(database, "total-blob-file-size");
    return {
      sstBytes: readProperty(database, "live-sst-files-size"),
      blobs: knownBytes === 0 ? [] : parseBlobFiles(database.getDBProperty("rocksdb.sstables") ?? ""),
      unfinishedBytes: Math.max(0, foundBytes - knownBytes),
    };
  }

  /** Returns how many bytes the blob files lack compared with the manifest. When RocksDB opens, it checks only its SST files. */
  lostBlobBytes(): number {
    const versionOf = () => readProperty(this.#opened.database, "current-super-version-number");
    for (;;) {
      const [version, liveBytes] = [versionOf(), this.#blobBytes()];
      const foundBytes = this.#measureBlobFiles();
      // Measure again if the version has changed, because a compaction may have replaced files meanwhile.
      if (foundBytes >= liveBytes || version === versionOf()) return Math.max(0, liveBytes - foundBytes);
    }
  }

  get #opened(): Open {
    return present(this.#open, "an open database");
  }

  /** Returns the open database, for a call that may start a flush or a compaction. */
  #wakeWriteBack(): Open {
    this.#opened.writeBack.wake();
    return this.#opened;
  }

  #readRange(read: SentRead, packer: SlicePacker): void {
    const { ranges } = this.#opened;
    const whole = { gte: Buffer.from(read.gte, "latin1"), lt: Buffer.from(read.lt, "latin1") };
    const iterator = ranges.open(whole, undefined, read.isReverse);
    try {
      packer.endSlice(ranges.visit(iterator, (key, value) => packer.add(key, value, read)));
    } finally {
      iterator.return();
    }
  }

  #openWith(location: string, tuning: RocksTuning, files: OpenFiles): void {
    const database = openWithOptionsFile(location, () => {
      const opened = new (loadBinding().Database)();
      opened.open(location, nativeOptions(tuning, files));
      return opened;
    });
    const [ranges, compactor] = [new RangeReader(database), new Compactor(database)];
    const withoutWal = new (loadBinding().Database)();
    withoutWal.open(location, { ...nativeOptions(tuning, files), disableWAL: true });
    const writer = new BatchWriter({ database, withoutWal }, tuning.memtableBytes);
    const readAhead = createReadAhead(location, database);
    readAhead?.start();
    const writeBack = createWriteBack(location, database);
    writeBack.wake();
    this.#open = { location, database, withoutWal, writer, ranges, compactor, readAhead, writeBack };
  }

  /**
   * Returns the total sizes of all SST files, their indexes and their filters.
   * It skips the measurement and returns zeros if memory cannot be short: the files are small, and `most` has full-size filters.
   */
  #measureSstFiles(tuning: RocksTuning, most: OpenFiles): SstTotals {
    const { database } = this.#opened;
    const fileBytes = readProperty(database, "live-sst-files-size");
    const wasShort = most.filterBits < allOpenFiles(tuning).filterBits;
    if (!wasShort && fileBytes <= tuning.indexBytes / 2) return NO_SST_FILES;
    const properties = database.getDBProperty("rocksdb.aggregated-table-properties") ?? "";
    const read = (name: string) => Number(new RegExp(`${name}[^=]*=(\\d+)`).exec(properties)?.[1] ?? 0);
    return {
      fileBytes,
      indexBytes: read("index block size"),
      filterBytes: read("filter block size"),
      entryCount: read("# entries"),
    };
  }

  #fileBytes(): number {
    return readProperty(this.#opened.database, "live-sst-files-size") + this.#blobBytes();
  }

  #blobBytes(): number {
    return readProperty(this.#opened.database, "live-blob-file-size");
  }

  #measureBlobFiles(): number {
    const { location } = this.#opened;
    const sizeOf = (name: string) => statSync(join(location, name), { throwIfNoEntry: false })?.size ?? 0;
    return readdirSync(location).reduce((sum, name) => sum + (name.endsWith(".blob") ? sizeOf(name) : 0), 0);
  }
}

function createWriteBack(location: string, database: NativeDatabase): WriteBack {
  const isWriting = () =>
    readProperty(database, "num-running-flushes") > 0 || readProperty(database, "num-running-compactions") > 0;
  return new WriteBack({ clock: new SystemClock(), files: openDatabaseFiles(location), isWriting });
}

function createReadAhead(location: string, database: NativeDatabase): BlobReadAhead | undefined {
  const advise = findBlobAdvice(location);
  const isCompactingBlobs = () =>
    readProperty(database, "num-running-compactions") > 0 && readProperty(database, "num-blob-files") > 0;
  return advise && new BlobReadAhead({ clock: new SystemClock(), advise, isCompactingBlobs });
}
