/**
 * The interface to the storage engine: an ordered map of byte strings, with atomic batches and snapshots.
 * RocksStore implements it. Tests and the simulation use an in-memory implementation.
 * A Store does not interpret its keys. Their format is in docs/formats/keys.md.
 */

import { codeOf } from "../../base/errors.ts";

export interface StoreBatch {
  /** Bytes of all keys and values put so far. */
  readonly sizeBytes: number;
  readonly operationCount: number;
  /**
   * Adds a put to the batch. It copies the key and the value, so the caller may reuse their buffers.
   * If a batch has several operations on one key, the last operation wins.
   */
  put(key: Buffer, value: Buffer): void;
  delete(key: Buffer): void;
  /** Frees a batch that will not be written. */
  discard(): void;
}

export interface WriteOptions {
  /** The batch is durable when the write returns. */
  readonly sync: boolean;
  /**
   * Allows a non-atomic write, which is faster. Readers may then see only a prefix of the batch, and a crash or
   * failure may leave only a prefix.
   * The batch must not contain a key twice.
   */
  readonly mayBeSplit?: boolean;
}

/** A half-open range of keys: from `gte`, up to but without `lt`. */
export interface StoreRange {
  readonly gte: Buffer;
  readonly lt: Buffer;
  /** The most entries to read. If absent, there is no limit. */
  readonly limit?: number;
  /** An iterator may truncate each value to this many bytes, if that saves work. */
  readonly valueBytes?: number;
  /** An iterator may read each of its files in pieces of this size, and then keeps one such buffer for each file. */
  readonly readAheadBytes?: number | undefined;
}

/** An entry that was read from the store. Its key and value may share their underlying buffer with other entries. */
export interface StoreEntry {
  readonly key: Buffer;
  readonly value: Buffer;
}

/** A read of the first or the last entries of a range. */
export interface RangeRead extends StoreRange {
  /** The most entries to read. It must be at least 1. */
  readonly limit: number;
  /** The read ends after the entry that brings the size of keys and values to this limit. */
  readonly maxBytes: number;
  readonly isReverse: boolean;
}

/**
 * The result of a RangeRead: `count` entries, packed into `buf` in the order in which they were read.
 * Entry i's key starts at `bounds[2i]`. Its value starts at `bounds[2i + 1]`, and ends at `bounds[2i + 2]`.
 */
export interface RangeSlice {
  readonly buf: Buffer;
  readonly bounds: Int32Array;
  readonly count: number;
  /** The range ended before a limit was reached. */
  readonly isEnd: boolean;
}

/**
 * A point-in-time view of the database, used to create iterators and StorePins that all see the same state.
 * Close it right after creating them, because it keeps compactions from dropping old values.
 */
export interface StoreSnapshot {
  close(): Promise<void>;
}

/**
 * A read view of the database that may stay open for a long time. It retains the memtables and SST files of its moment.
 * It allows one read at a time, and must be closed.
 */
export interface StorePin {
  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]>;
  close(): Promise<void>;
}

/** Reads a key range, several entries at a time. It does not see writes made after its creation, and must be closed. */
export interface StoreIterator {
  /** Returns the next `count` entries. It returns fewer only at the end of the range, or once their values reach `maxBytes`. */
  next(count: number, maxBytes?: number): Promise<readonly StoreEntry[]>;
  close(): Promise<void>;
}

/** Whether an error of the store means corrupt or unreadable data, as opposed to a temporary failure. */
export function isStoreDamage(error: unknown): boolean {
  return codeOf(error) === "StoreCorrupt" || codeOf(error) === "StoreUnreadable";
}

/** A `catch` handler that returns undefined if the error means damaged data, and rethrows any other error. */
export function ignoreDamage(error: unknown): undefined {
  if (!isStoreDamage(error)) throw error;
  return undefined;
}

/**
 * All methods except `getSync` do their I/O asynchronously, on the library's threads. A range cannot be read synchronously.
 * A closed store can be opened again. Errors are OperatingErrors with these codes:
 * - `StoreFull`: the disk is full. To recover, close and reopen the store once there is room.
 * - `StoreCorrupt`: the data is damaged.
 * - `StoreUnreadable`: the disk returns I/O errors.
 * - `StoreFailed`: any other failure.
 */
export interface Store {
  /** The size of a memtable, which `writeBulk` should nearly fill. Infinity if bulk writes gain nothing. */
  readonly memtableBytes: number;
  open(): Promise<void>;
  close(): Promise<void>;
  /** Reads one value on this thread (about 3 to 6 µs from the page cache). */
  getSync(key: Buffer): Buffer | undefined;
  /** Reads values on the thread pool, in the order of `keys`. */
  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]>;
  newBatch(): StoreBatch;
  /** Writes a batch, atomically unless it may be split. A batch can be written once. */
  write(batch: StoreBatch, options: WriteOptions): Promise<void>;
  /**
   * Writes batches in order, each atomically, without the write-ahead log. Other writes wait until the call has ended.
   * Each batch is visible at once, but the batches are durable only when the call resolves. A crash before then keeps a prefix.
   * If it rejects, visible batches may be lost at the next `close`, and all writes fail until the store is reopened.
   */
  writeBulk(batches: AsyncIterable<StoreBatch>): Promise<void>;
  snapshot(): StoreSnapshot;
  /** Pins the state at `snapshot`, or the current state. Like an iterator, the pin stays valid after the snapshot is closed. */
  pin(snapshot?: StoreSnapshot): StorePin;
  iterate(range: StoreRange, snapshot?: StoreSnapshot): StoreIterator;
  /**
   * Returns one slice per read. The slices include every write that finished before the call.
   * One call with many reads is cheaper than many calls.
   */
  readRanges(reads: readonly RangeRead[]): Promise<readonly RangeSlice[]>;
  /** Compacts a range, to free the disk space of its deleted keys. */
  compact(range: StoreRange): Promise<void>;
  /** Ends the current SST file, so that later writes go into another one. It may do nothing, so it makes nothing durable. */
  flushMemtable(): Promise<void>;
}
