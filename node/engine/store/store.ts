/**
 * The database as a port: an ordered map of byte strings with atomic batches and snapshots.
 * Implementations: RocksStore (RocksDB), LevelStore (LevelDB) and EmptyStore. Tests and the simulation have one in memory.
 * Keys and their meaning are in docs/formats/keys.md; nothing here knows them.
 */

import { codeOf } from "../../base/errors.ts";

export interface StoreBatch {
  /** Bytes of all keys and values put so far. */
  readonly sizeBytes: number;
  readonly operationCount: number;
  /** Key and value are copied at once, so they may lie in memory that changes. A later operation on a key wins. */
  put(key: Buffer, value: Buffer): void;
  delete(key: Buffer): void;
  /** Lets go of a batch that will not be written. */
  discard(): void;
}

export interface WriteOptions {
  /** The batch is durable when the write returns. */
  readonly sync: boolean;
  /**
   * Readers may see only the first part of the batch, and a crash or a failure may leave only that. RocksDB is faster then.
   * The batch must have no key twice.
   */
  readonly mayBeSplit?: boolean;
}

/** A half-open range of keys: from `gte`, up to but without `lt`. */
export interface StoreRange {
  readonly gte: Buffer;
  readonly lt: Buffer;
  /** Highest number of entries; all when absent. */
  readonly limit?: number;
  /** An iterator may cut each value to so many bytes, if that saves it work. */
  readonly valueBytes?: number;
}

/** Key and value may lie in a buffer that other entries share. */
export interface StoreEntry {
  readonly key: Buffer;
  readonly value: Buffer;
}

/** A read of the first or the last entries of a range. */
export interface RangeRead extends StoreRange {
  /** At least 1. */
  readonly limit: number;
  /** It ends with the entry at which keys and values reach this. */
  readonly maxBytes: number;
  readonly isReverse: boolean;
}

/** Entries in the order of their read. Entry i has the key `buf[bounds[2i], bounds[2i + 1])`, and its value ends at `bounds[2i + 2]`. */
export interface RangeSlice {
  readonly buf: Buffer;
  readonly bounds: Int32Array;
  readonly count: number;
  /** The range ended before a limit was reached. */
  readonly isEnd: boolean;
}

/** One moment of the database, from which iterators and pins are made. Must be closed at once: see leveldb-store.ts. */
export interface StoreSnapshot {
  close(): Promise<void>;
}

/** A view that may be held for long. It keeps the memtables and tables of its moment, and takes one read at a time. Must be closed. */
export interface StorePin {
  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]>;
  close(): Promise<void>;
}

/** Reads a range in slices, as it was when the iterator was made. Must be closed. */
export interface StoreIterator {
  /** The `count` next entries; fewer only at the end, or where their values have `maxBytes` already. */
  next(count: number, maxBytes?: number): Promise<readonly StoreEntry[]>;
  close(): Promise<void>;
}

/** Whether an error of the store means that what it has is damaged: it does not pass. */
export function isStoreDamage(error: unknown): boolean {
  return codeOf(error) === "StoreCorrupt" || codeOf(error) === "StoreUnreadable";
}

/** For `catch`: turns damage into undefined, and throws any other error again. */
export function ignoreDamage(error: unknown): undefined {
  if (!isStoreDamage(error)) throw error;
  return undefined;
}

/**
 * All methods but `getSync` are asynchronous and work on the library's threads. There is no synchronous read of a range.
 * `close` and then `open` again is allowed, and is the way out of StoreFull.
 * Errors: OperatingError `StoreFull` (no space: closed and opened again once there is room),
 * `StoreCorrupt`, `StoreUnreadable` (the disk gives errors), `StoreFailed`.
 */
export interface Store {
  open(): Promise<void>;
  close(): Promise<void>;
  /** Reads one value on this thread (about 3 to 6 µs from the page cache). */
  getSync(key: Buffer): Buffer | undefined;
  /** Reads values on the thread pool, in the order of `keys`. */
  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]>;
  newBatch(): StoreBatch;
  /** Writes a batch, atomically unless it may be split. A batch can be written once. */
  write(batch: StoreBatch, options: WriteOptions): Promise<void>;
  snapshot(): StoreSnapshot;
  /** Pins the moment of `snapshot`, or the present. The pin outlives the snapshot, and so does an iterator. */
  pin(snapshot?: StoreSnapshot): StorePin;
  iterate(range: StoreRange, snapshot?: StoreSnapshot): StoreIterator;
  /** One slice for each read, with every write that had ended at the call. Many reads cost less together than one by one. */
  readRanges(reads: readonly RangeRead[]): Promise<readonly RangeSlice[]>;
  /** Gives the disk back what deleted keys of the range still take. */
  compact(range: StoreRange): Promise<void>;
  /** Ends the current SST file, so that later writes go into another one. Only RocksDB offers this. */
  flushMemtable?(): Promise<void>;
}
