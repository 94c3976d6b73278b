/**
 * Loads RocksDB's native addon from @harperfast/rocksdb-js, and declares its types. No other file loads the addon.
 * The package's JavaScript layer is not used, because it limits keys to 4 KiB (docs/decisions/0036-rocksdb.md).
 * The types below describe version 2.18. Run the Store contract suite and the damage tests after changing that version.
 */

import { createRequire } from "node:module";
import { OperatingError } from "../../base/errors.ts";
import { noteValues } from "../../base/network/large-reads.ts";
import type { Compression } from "../../meta/storage-engine.ts";
import { explainLoadFailure } from "./load-failure.ts";

/** A buffer with `start` and `end` properties. The addon uses only that range, so passing a part of a buffer needs no new object. */
export type BufferPart = Buffer & { start: number; end: number };

type Resolve<T = void> = (value: T) => void;
type Reject = (error: Error) => void;

export interface NativeReader {
  /**
   * Reads `count` keys. They are concatenated in `keys`, and `ends` has their end offsets. The addon copies them during the call.
   * The result starts with one i32 per key: the value's length, or −1 if the key is absent. The values follow.
   */
  readonly getMany: (...args: [keys: Buffer, ends: Int32Array, count: number, Resolve<Buffer>, Reject]) => void;
}

export interface NativeOptions {
  readonly name: "default";
  readonly mode: "pessimistic";
  readonly compression: Compression;
  readonly writeBufferSize: number;
  readonly maxWriteBufferNumber: number;
  readonly maxWriteBufferSizeToMaintain: number;
  readonly maxOpenFiles: number;
  /** With 0, filters are neither written nor loaded. */
  readonly bloomFilterBitsPerKey: number;
  /** Values of this size and more go to blob files. */
  readonly minBlobSize: number;
  readonly parallelismThreads: number;
  readonly maxLogFileSize: number;
  /** Applies only to this handle's transactions. */
  readonly disableWAL?: boolean;
}

/** One thread's handle. Handles of the same path share the database, and the last one to close closes it. */
export interface NativeDatabase extends NativeReader {
  open(path: string, options: NativeOptions): void;
  close(): void;
  /** Releases the database, and deletes its files. */
  destroy(): void;
  /**
   * Reads a value, or returns undefined if the key is absent.
   * With `flags` 0, it copies the value into the buffer from `setDefaultValueBuffer`, and returns the value's length.
   * A value that does not fit there is returned as a new Buffer.
   */
  getSync(key: Buffer, flags: number): Buffer | number | undefined;
  getDBIntProperty(name: string): number | undefined;
  getDBProperty(name: string): string | undefined;
  estimateCount(gte: Buffer, lt: Buffer): { readonly count: number };
  /** Without `allowWriteStall`, the flush first waits, without a limit, until it would stall no write. */
  flush(resolve: Resolve, reject: Reject, options?: { readonly allowWriteStall: boolean }): void;
  syncWal(resolve: Resolve, reject: Reject): void;
  readonly compact: (...args: [Resolve, Reject, gte?: Buffer, lte?: Buffer, isForced?: boolean]) => void;
  /**
   * These three methods register the buffers that JavaScript shares with the addon.
   * A new iterator reads its bounds from the key buffer. `next` writes an entry's key and value to the key and value buffers, and
   * their lengths to `state`.
   */
  setDefaultKeyBuffer(buffer: Buffer): void;
  setDefaultValueBuffer(buffer: Buffer): void;
  setIteratorState(state: Buffer): void;
}

/**
 * A RocksDB transaction, which serves as an atomic batch or as a snapshot.
 * Its first read takes the snapshot, unless the transaction was created with `disableSnapshot`.
 */
export interface NativeTransaction extends NativeReader {
  getSync(key: Buffer, flags: number): Buffer | undefined;
  putSync(key: ArrayBufferView, value: ArrayBufferView): void;
  removeSync(key: ArrayBufferView): void;
  commit(resolve: Resolve, reject: Reject): void;
  /** Blocks for as long as RocksDB stalls writes. */
  commitSync(): void;
  abort(): void;
}

/** Without these options, an iterator's read-ahead starts at 8 KiB in each file. `asyncIO` would double the buffers. */
type ReadAhead = { readonly readaheadSize: number; readonly asyncIO: false } | undefined;

export interface NativeIterator {
  /**
   * Advances the iterator. Returns ITERATOR_RESULT_FAST if it put the entry into the shared buffers.
   * An entry that is too large for them is returned directly. Any other number means the end.
   */
  next(): number | { readonly key: Buffer; readonly value: Buffer };
  return(): void;
}

export interface Binding {
  readonly Database: new () => NativeDatabase;
  readonly Transaction: new (database: NativeDatabase, options: { disableSnapshot: boolean }) => NativeTransaction;
  readonly Iterator: new (
    ...args: [source: NativeReader, flags: number, gteEnd: number, ltStart: number, ltEnd: number, options?: ReadAhead]
  ) => NativeIterator;
  /** Sets options that apply to every database in the process. */
  config(settings: { blockCacheSize: number; commitThreads: number }): void;
  readonly constants: Readonly<
    Record<
      | "ALWAYS_CREATE_NEW_BUFFER_FLAG"
      | "ITERATOR_INCLUDE_VALUES_FLAG"
      | "ITERATOR_REVERSE_FLAG"
      | "ITERATOR_CONTEXT_IS_TRANSACTION_FLAG"
      | "ITERATOR_RESULT_FAST",
      number
    >
  >;
}

const PLATFORM = `${process.platform}-${process.arch}`;
const PACKAGES = (process.platform === "linux" ? ["-glibc", "-musl"] : [""]).map(
  (libc) => `@harperfast/rocksdb-js-${PLATFORM}${libc}`,
);

let loaded: Binding | undefined;

/**
 * Loads RocksDB's native addon.
 * @throws OperatingError `EngineUnavailable` if no binary is installed for this platform, or a system library is too old.
 */
export function loadBinding(): Binding {
  const errors: unknown[] = [];
  for (const name of PACKAGES) {
    try {
      loaded ??= createRequire(import.meta.url)(name) as Binding;
      return loaded;
    } catch (error) {
      errors.push(error);
    }
  }
  throw new OperatingError("EngineUnavailable", explainLoadFailure(PLATFORM, errors));
}

export function readProperty(database: NativeDatabase, name: string): number {
  return database.getDBIntProperty(`rocksdb.${name}`) ?? 0;
}

/**
 * The end offsets of the keys of one read. The array is reused, because a new small typed array lives on V8's heap, and moving it
 * off the heap for the addon is expensive.
 */
const sharedEnds = new Int32Array(1024);

/** Reads the keys with one MultiGet on the thread pool. The values share one buffer. */
export function readMany(source: NativeReader, keys: readonly Buffer[]): Promise<(Buffer | undefined)[]> {
  if (keys.length === 0) return Promise.resolve([]);
  const count = keys.length;
  const ends = count <= sharedEnds.length ? sharedEnds : new Int32Array(count);
  let end = 0;
  for (let i = 0; i < count; i++) {
    end += (keys[i] as Buffer).length;
    ends[i] = end;
  }
  return new Promise((resolve, reject) => {
    const split = (packed: Buffer) => resolve(splitValues(packed, count));
    source.getMany(Buffer.concat(keys, end), ends, count, split, reject);
  });
}

function splitValues(packed: Buffer, count: number): (Buffer | undefined)[] {
  noteValues(packed.length);
  const values: (Buffer | undefined)[] = [];
  for (let i = 0, at = 4 * count; i < count; i++) {
    const length = packed.readInt32LE(4 * i);
    values.push(length < 0 ? undefined : packed.subarray(at, at + length));
    at += Math.max(0, length);
  }
  return values;
}
