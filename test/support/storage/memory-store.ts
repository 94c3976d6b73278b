/**
 * An in-memory Store with fault injection, for tests and the simulation.
 * The store tracks which batches were written with `sync`, so that it can simulate a power failure.
 * As on a disk, the data survives `close`. Reads and writes fail while the store is closed.
 */

import { assert } from "../../../node/base/assert.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { SlicePacker, unpackSlices } from "../../../node/engine/store/range-slice.ts";
import type {
  RangeRead,
  RangeSlice,
  Store,
  StoreBatch,
  StoreEntry,
  StoreIterator,
  StorePin,
  StoreRange,
  StoreSnapshot,
} from "../../../node/engine/store/store.ts";

/** The faults that a test can inject. Each field may be changed at any time. */
export interface MemoryStoreFaults {
  /** Awaited before each `getMany`, each `readRanges` and each slice of an iterator. */
  delayRead?: () => Promise<void>;
  /** Called in each `getSync`. A test can advance a fake clock here to make reads appear slow. */
  onReadSync?: () => void;
  /** Awaited in each `open`. If it rejects, `open` fails with that error. */
  beforeOpen?: () => Promise<void>;
  /** Awaited before each batch is applied. If it rejects, the write fails with that error. */
  beforeWrite?: () => Promise<void>;
  /**
   * If set, a batch that fails with StoreFull is applied anyway at the next `open`, as can happen through the database's log.
   * All writes until then fail too.
   */
  keepsRefused?: boolean;
  /**
   * The capacity for keys and values. A write that exceeds it fails with StoreFull, and so do all later writes until a reopen.
   */
  capacityBytes?: number;
  /** Makes the flusher write jobs of about this size with `writeBulk`. If absent, it never does. */
  memtableBytes?: number;
  /** Awaited after the last batch of `writeBulk`, before the batches become durable. If it rejects, the call fails. */
  beforeBulkEnd?: () => Promise<void>;
}

interface Operation {
  readonly key: string;
  /** The new value, or undefined to delete the key. */
  readonly value: Buffer | undefined;
}

type Data = Map<string, Buffer>;

class MemoryBatch implements StoreBatch {
  readonly operations: Operation[] = [];
  sizeBytes = 0;
  isWritten = false;

  get operationCount(): number {
    return this.operations.length;
  }

  put(key: Buffer, value: Buffer): void {
    this.operations.push({ key: key.toString("latin1"), value: Buffer.from(value) });
    this.sizeBytes += key.length + value.length;
  }

  delete(key: Buffer): void {
    this.operations.push({ key: key.toString("latin1"), value: undefined });
    this.sizeBytes += key.length;
  }

  discard(): void {
    this.isWritten = true;
  }
}

class MemorySnapshot implements StoreSnapshot {
  readonly data: Data;
  readonly #checkOpen: () => void;

  constructor(data: Data, checkOpen: () => void) {
    this.data = data;
    this.#checkOpen = checkOpen;
  }

  read(key: Buffer): Buffer | undefined {
    this.#checkOpen();
    return copyOf(this.data.get(key.toString("latin1")));
  }

  async close(): Promise<void> {}
}

function copyOf(value: Buffer | undefined): Buffer | undefined {
  return value && Buffer.from(value);
}

function firstHalf<T>(items: readonly T[]): T[] {
  return items.slice(0, Math.ceil(items.length / 2));
}

function apply(data: Data, operations: readonly Operation[]): void {
  for (const { key, value } of operations) {
    if (value) data.set(key, value);
    else data.delete(key);
  }
}

export class MemoryStore implements Store {
  readonly faults: MemoryStoreFaults;
  #data: Data = new Map();
  #synced: Data = new Map();
  /** Batches since the last synced one. */
  #unsynced: (readonly Operation[])[] = [];
  /** The visible batches of a bulk write that has not succeeded. */
  #bulk: (readonly Operation[])[] = [];
  /** Resolves when the running bulk write ends. */
  #bulkEnd: Promise<void> | undefined;
  /** The number of bulk writes that have succeeded. */
  bulkCount = 0;
  #isOpen = false;
  #openCount = 0;
  #isFull = false;
  /** The batches that failed with StoreFull, but that the next `open` applies because of `keepsRefused`. */
  #refused: (readonly Operation[])[] = [];

  constructor(faults: MemoryStoreFaults = {}) {
    this.faults = faults;
  }

  get memtableBytes(): number {
    return this.faults.memtableBytes ?? Number.POSITIVE_INFINITY;
  }

  async open(): Promise<void> {
    assert(!this.#isOpen, "a store is opened once before it is closed");
    await this.faults.beforeOpen?.();
    this.#isOpen = true;
    this.#openCount++;
    this.#isFull = false;
    for (const batch of this.#refused.splice(0)) for (const data of [this.#data, this.#synced]) apply(data, batch);
  }

  /** Drops the batches of a failed bulk write. With `keepsRefused` at its failure, the first half of them stays. */
  async close(): Promise<void> {
    this.#isOpen = false;
    if (this.#bulk.splice(0).length === 0) return;
    this.#data = new Map(this.#synced);
    for (const batch of this.#unsynced) apply(this.#data, batch);
  }

  /** Simulates a power failure, and closes the store. Of the unsynced batches, only the first `keptBatches` survive. */
  losePower(keptBatches = 0): void {
    this.#isOpen = false;
    this.#data = new Map(this.#synced);
    for (const batch of this.#unsynced.slice(0, keptBatches)) apply(this.#data, batch);
    this.#synced = new Map(this.#data);
    this.#unsynced = [];
    this.#bulk = [];
    this.#refused = [];
  }

  /** Returns a closed store with the same data, all of it synced. Of a running bulk write, it has the first half. */
  copy(): MemoryStore {
    const copy = new MemoryStore();
    copy.#data = new Map(this.#bulk.length === 0 ? this.#data : this.#synced);
    if (this.#bulk.length > 0)
      for (const batch of [...this.#unsynced, ...firstHalf(this.#bulk)]) apply(copy.#data, batch);
    copy.#synced = new Map(copy.#data);
    return copy;
  }

  /** Returns a closed store with only the synced data. */
  copySynced(): MemoryStore {
    const copy = new MemoryStore();
    copy.#data = new Map(this.#synced);
    copy.#synced = new Map(this.#synced);
    return copy;
  }

  /** The number of batches that a power failure could lose. */
  get unsyncedBatchCount(): number {
    return this.#unsynced.length;
  }

  /** Returns what the disk holds for the key, even while the store is closed. No fault applies. */
  peek(key: Buffer): Buffer | undefined {
    return copyOf(this.#data.get(key.toString("latin1")));
  }

  getSync(key: Buffer): Buffer | undefined {
    this.#checkOpen();
    this.faults.onReadSync?.();
    return copyOf(this.#data.get(key.toString("latin1")));
  }

  async getMany(keys: readonly Buffer[], snapshot?: StoreSnapshot): Promise<readonly (Buffer | undefined)[]> {
    this.#checkOpen();
    const values = keys.map((key) =>
      snapshot instanceof MemorySnapshot ? snapshot.read(key) : copyOf(this.#data.get(key.toString("latin1"))),
    );
    await this.faults.delayRead?.();
    return values;
  }

  newBatch(): StoreBatch {
    this.#checkOpen();
    return new MemoryBatch();
  }

  async write(batch: StoreBatch, options: { readonly sync: boolean }): Promise<void> {
    assert(batch instanceof MemoryBatch && !batch.isWritten, "a batch is written once, by the store that made it");
    this.#checkOpen();
    batch.isWritten = true;
    if (this.#bulkEnd !== undefined) await this.#bulkEnd;
    try {
      await this.faults.beforeWrite?.();
      this.#checkRoom(batch.sizeBytes);
    } catch (error) {
      this.#noteRefused(batch, error);
      throw error;
    }
    apply(this.#data, batch.operations);
    this.#unsynced.push(batch.operations);
    if (options.sync) this.#sync([]);
  }

  async writeBulk(batches: AsyncIterable<StoreBatch>): Promise<void> {
    const checkOpen = this.#opening();
    const end = Promise.withResolvers<void>();
    this.#bulkEnd = end.promise;
    try {
      for await (const batch of batches) {
        assert(batch instanceof MemoryBatch && !batch.isWritten, "a batch is written once, by the store that made it");
        batch.isWritten = true;
        await this.faults.beforeWrite?.();
        checkOpen();
        this.#checkRoom(batch.sizeBytes);
        apply(this.#data, batch.operations);
        this.#bulk.push(batch.operations);
      }
      await this.faults.beforeBulkEnd?.();
      checkOpen();
      this.#sync(this.#bulk.splice(0));
      this.bulkCount++;
    } catch (error) {
      this.#isFull = true;
      if (this.faults.keepsRefused) this.#sync(firstHalf(this.#bulk));
      throw error;
    } finally {
      this.#bulkEnd = undefined;
      end.resolve();
    }
  }

  #sync(bulk: readonly (readonly Operation[])[]): void {
    for (const operations of [...this.#unsynced.splice(0), ...bulk]) apply(this.#synced, operations);
  }

  snapshot(): StoreSnapshot {
    return new MemorySnapshot(new Map(this.#data), this.#opening());
  }

  pin(snapshot = this.snapshot()): StorePin {
    return { getMany: (keys) => this.getMany(keys, snapshot), close: async () => {} };
  }

  iterate(range: StoreRange, snapshot?: StoreSnapshot): StoreIterator {
    const checkOpen = this.#opening();
    const entries = entriesOf(snapshot instanceof MemorySnapshot ? snapshot.data : this.#data, range);
    let at = 0;
    return {
      next: async (count, maxBytes = Number.POSITIVE_INFINITY) => {
        await this.faults.delayRead?.();
        checkOpen();
        const from = at;
        const end = Math.min(entries.length, at + count);
        for (let sizeBytes = 0; at < end && sizeBytes < maxBytes; at++) sizeBytes += entries[at]?.value.length ?? 0;
        return entries.slice(from, at);
      },
      close: async () => {},
    };
  }

  async readRanges(reads: readonly RangeRead[]): Promise<readonly RangeSlice[]> {
    const checkOpen = this.#opening();
    const slices = reads.map((read) => {
      const entries = entriesOf(this.#data, { gte: read.gte, lt: read.lt });
      return sliceOf(read.isReverse ? entries.toReversed() : entries, read);
    });
    await this.faults.delayRead?.();
    checkOpen();
    return slices;
  }

  async compact(_range: StoreRange): Promise<void> {
    this.#checkOpen();
  }

  async flushMemtable(): Promise<void> {
    this.#checkOpen();
  }

  #checkOpen(): void {
    if (!this.#isOpen) throw new OperatingError("StoreFailed", "the memory store is not open");
  }

  /** Checks that the store is open. Returns a function that throws if the store has been closed or reopened since this call. */
  #opening(): () => void {
    this.#checkOpen();
    const count = this.#openCount;
    return () => {
      if (!this.#isOpen || count !== this.#openCount) {
        throw new OperatingError("StoreFailed", "the memory store is not open any more");
      }
    };
  }

  #noteRefused(batch: MemoryBatch, error: unknown): void {
    const isFull = error instanceof OperatingError && error.code === "StoreFull";
    if (!this.faults.keepsRefused || !isFull || this.#refused.length > 0) return;
    this.#refused.push(batch.operations);
    this.#isFull = true;
  }

  #checkRoom(addedBytes: number): void {
    const { capacityBytes } = this.faults;
    if (capacityBytes !== undefined) {
      let usedBytes = 0;
      for (const [key, value] of this.#data) usedBytes += key.length + value.length;
      if (usedBytes + addedBytes > capacityBytes) this.#isFull = true;
    }
    if (this.#isFull)
      throw new OperatingError("StoreFull", `the memory store holds ${capacityBytes} bytes and is full`);
  }
}

function entriesOf(data: Data, range: StoreRange): readonly StoreEntry[] {
  const gte = range.gte.toString("latin1");
  const lt = range.lt.toString("latin1");
  const keys = [...data.keys()].filter((key) => key >= gte && key < lt).sort();
  const entries: StoreEntry[] = [];
  for (const key of keys.slice(0, range.limit ?? keys.length)) {
    const value = data.get(key);
    if (value) entries.push({ key: Buffer.from(key, "latin1"), value: Buffer.from(value) });
  }
  return entries;
}

/**
 * Packs entries into a slice. `entries` must be in the order of the read,
 * and must either cover the whole range or reach a limit of `read`.
 */
function sliceOf(entries: readonly StoreEntry[], read: RangeRead): RangeSlice {
  const packer = new SlicePacker();
  packer.endSlice(entries.every(({ key, value }) => packer.add(key, value, read)));
  return unpackSlices(packer.take())[0] as RangeSlice;
}
