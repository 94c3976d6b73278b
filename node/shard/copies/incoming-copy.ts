/**
 * Makes an incoming generation hold exactly the entries of a snapshot.
 * The generation may hold leftover entries of an interrupted copy.
 *
 * Invariants
 * 1. The leftover entries are read once, in key order.
 *    Each is kept if its range matches the snapshot's range, and deleted otherwise.
 * 2. An entry is written only after all leftovers up to its key have been read.
 *    The write is ordered after the deletions of those leftovers.
 * 3. At most two batches are in flight while the next is built. A batch with deletions is in flight alone.
 * 4. Once a batch has failed, the next call fails too, and no other batch is begun.
 */

import { assert } from "../../base/assert.ts";
import { copyRange, writeU64 } from "../../base/bytes/bytes.ts";
import { EntryView, withoutKeyPrefix } from "../../base/bytes/entry-view.ts";
import { ScratchBuffer } from "../../base/bytes/scratch-buffer.ts";
import type { Pace } from "../../base/time/pace.ts";
import {
  bodyKey,
  type Generation,
  generationRange,
  isRecordKey,
  KIND_DROPPED_TREE,
  KIND_PAGE,
} from "../../engine/format/key-codec.ts";
import { isHead, LONG_RECORD_BYTES } from "../../engine/long-records/head.ts";
import { putRecord } from "../../engine/long-records/record-writer.ts";
import { WholeIterator } from "../../engine/long-records/whole-iterator.ts";
import type { Store, StoreBatch, StoreIterator } from "../../engine/store/store.ts";
import type { RangeComparison, SnapshotEntry, SnapshotRange } from "../replica/replica-log.ts";
import { describeRange, isRangeFull, sizeOfEntries } from "./copy-ranges.ts";

/** How many bytes callers collect for one synced write. It is half of what a snapshot's sender may have in flight. */
export const WRITE_BYTES = 1536 * 1024;
const GENERATION_BYTES = 8;
const USUAL_KEY_BYTES = 512;
/** The most entries that one turn reads from the database or puts into a batch. That takes less than a millisecond. */
const SLICE_ENTRIES = 1024;
const SLICE_BYTES = 256 * 1024;
/** Deletions of stale keys are deferred to the next write, until this many have accumulated. */
const MAX_STALE_KEYS = 1024;
/** With two batches in flight, RocksDB prepares the second while it syncs the first. */
const MAX_BATCHES_IN_FLIGHT = 2;

export interface IncomingCopyDeps {
  readonly store: Store;
  readonly write: Store["write"];
  readonly pace: Pace;
  /**
   * Aborts the scan of the data that an interrupted copy has left behind.
   * That scan can take long, because gigabytes of stale data may lie between two consecutive keys of the new snapshot.
   */
  readonly signal: AbortSignal | undefined;
}

/** Returns the next entries of a generation, without the generation prefix in their keys. Returns none at the end. */
export async function readSlice(iterator: StoreIterator | undefined, maxBytes = SLICE_BYTES): Promise<SnapshotEntry[]> {
  const entries = (await iterator?.next(SLICE_ENTRIES, maxBytes)) ?? [];
  return entries.map((entry) => withoutKeyPrefix(entry, GENERATION_BYTES));
}

export class IncomingCopy {
  readonly generation: Generation;
  /** A tree id higher than all those in the copy, including trees kept from an interrupted attempt. */
  nextTreeId = 1;
  readonly #deps: IncomingCopyDeps;
  readonly #key = new ScratchBuffer(USUAL_KEY_BYTES);
  /** The batch writes in flight, oldest first. The promises never reject. */
  readonly #inFlight: Promise<void>[] = [];
  #hasDeletionsInFlight = false;
  #failure: { readonly error: unknown } | undefined;
  #isAllRead: boolean;
  #iterator: StoreIterator | undefined;
  /** Leftover entries that have been read but not compared yet, with the highest key first. */
  #ahead: SnapshotEntry[] = [];
  #staleKeys: Buffer[] = [];
  /** The batch that collects the entries of `append` until it is written. */
  #open: StoreBatch | undefined;

  constructor(generation: Generation, isResumed: boolean, deps: IncomingCopyDeps) {
    this.generation = generation;
    this.#isAllRead = !isResumed;
    this.#deps = deps;
  }

  async compare(ranges: readonly SnapshotRange[]): Promise<RangeComparison> {
    const isWanted: boolean[] = [];
    let keptCount = 0;
    let keptBytes = 0;
    for (const { lastKey, digest } of ranges) {
      const left = await this.#takeThrough(lastKey);
      const isSame = left.length > 0 && describeRange(left).digest.equals(digest);
      isWanted.push(!isSame);
      if (isSame) {
        for (const { key } of left) this.#noteTree(key, 0);
        keptCount += left.length;
        keptBytes += sizeOfEntries(left);
      } else this.#markStale(left);
    }
    return { isWanted, hasMore: !this.#isAllRead, keptCount, keptBytes };
  }

  /** Writes entries of the snapshot. They are durable once `finish` has resolved. `entries` is iterated only once. */
  async write(entries: Iterable<SnapshotEntry>): Promise<void> {
    if (this.#isAllRead) return await this.#writeBatch(entries);
    const all = [...entries];
    const last = all.at(-1);
    if (last !== undefined) this.#markStale(await this.#takeThrough(last.key));
    await this.#writeBatch(all);
  }

  /**
   * An alternative to `write` for a copy that was not resumed. It copies the entries into a batch at once, so that their buffers
   * can be collected early. The batch is written when it reaches `batchBytes`.
   */
  async append(entries: Iterable<SnapshotEntry>, batchBytes: number): Promise<void> {
    assert(this.#isAllRead && this.#staleKeys.length === 0, "only a new copy is appended to");
    const { store, pace } = this.#deps;
    if (pace.isOver()) await pace.nextSlice();
    this.#open ??= store.newBatch();
    await this.#fill(this.#open, entries);
    if (this.#open.sizeBytes >= batchBytes) await this.#sendOpen();
  }

  /** Deletes the leftover entries after the snapshot's last key, and waits until all batches are written. */
  async finish(): Promise<void> {
    this.#markStale(await this.#takeThrough(undefined));
    if (this.#staleKeys.length > 0) await this.#writeBatch([]);
    await this.#sendOpen();
    await this.#waitForBatches(0);
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  /** Ends the copy. Resolves to true if all entries that it was given have been written. */
  async close(): Promise<boolean> {
    const unsent = this.#open;
    this.#open = undefined;
    unsent?.discard();
    await this.#closeIterator();
    await this.#waitForBatches(0);
    return this.#failure === undefined && unsent === undefined;
  }

  /** Waits until at most `leftCount` batches are in flight. */
  async #waitForBatches(leftCount: number): Promise<void> {
    while (this.#inFlight.length > leftCount) await this.#inFlight.shift();
  }

  async #closeIterator(): Promise<void> {
    await this.#iterator?.close();
    this.#iterator = undefined;
  }

  /**
   * Reads the entries that an interrupted copy left behind, up to `lastKey`, or to the end if that is undefined.
   * Returns as many as fit in one `SnapshotRange`, and marks the rest for deletion.
   */
  async #takeThrough(lastKey: Buffer | undefined): Promise<readonly SnapshotEntry[]> {
    const taken: SnapshotEntry[] = [];
    for (let valueBytes = 0; !this.#isAllRead;) {
      const entry = this.#ahead.at(-1);
      if (entry === undefined) await this.#readAhead();
      else if (lastKey !== undefined && entry.key.compare(lastKey) > 0) break;
      else {
        this.#ahead.pop();
        if (isRangeFull(taken.length, valueBytes)) this.#markStale([entry]);
        else taken.push(entry);
        valueBytes += entry.value.length;
      }
    }
    return taken;
  }

  async #readAhead(): Promise<void> {
    const { store, pace, signal } = this.#deps;
    signal?.throwIfAborted();
    if (this.#staleKeys.length >= MAX_STALE_KEYS) await this.#writeBatch([]);
    this.#iterator ??= new WholeIterator(store, generationRange(this.generation), {
      onLoneBody: (key) => this.#staleKeys.push(key.subarray(GENERATION_BYTES)),
    });
    this.#ahead = (await readSlice(this.#iterator)).reverse();
    this.#isAllRead = this.#ahead.length === 0;
    if (this.#isAllRead) await this.#closeIterator();
    else if (pace.isOver()) await pace.nextSlice();
  }

  #markStale(entries: readonly SnapshotEntry[]): void {
    for (const { key, value } of entries) {
      this.#staleKeys.push(key);
      if (value.length < LONG_RECORD_BYTES && !isHead(value, 0)) continue;
      const stored = this.#storeKey(key, 0, key.length);
      if (isRecordKey(stored)) this.#staleKeys.push(bodyKey(stored).subarray(GENERATION_BYTES));
    }
  }

  async #writeBatch(entries: Iterable<SnapshotEntry>): Promise<void> {
    const { store, pace } = this.#deps;
    if (pace.isOver()) await pace.nextSlice();
    const batch = store.newBatch();
    // A batch of puts need not be atomic, because a resumed copy checks whatever is on disk against the new snapshot.
    // A batch with deletions must not be split, because it may delete a key and then put it again.
    const mayBeSplit = this.#staleKeys.length === 0;
    for (const key of this.#staleKeys.splice(0)) batch.delete(this.#storeKey(key, 0, key.length));
    await this.#fill(batch, entries);
    await this.#send(batch, mayBeSplit);
  }

  async #fill(batch: StoreBatch, entries: Iterable<SnapshotEntry>): Promise<void> {
    let sliceEndBytes = batch.sizeBytes + SLICE_BYTES;
    for (const entry of entries) {
      this.#put(batch, entry);
      if (batch.operationCount % SLICE_ENTRIES > 0 && batch.sizeBytes < sliceEndBytes) continue;
      sliceEndBytes = batch.sizeBytes + SLICE_BYTES;
      await this.#deps.pace.nextSlice();
    }
  }

  async #sendOpen(): Promise<void> {
    const batch = this.#open;
    this.#open = undefined;
    if (batch !== undefined) await this.#send(batch, true);
  }

  async #send(batch: StoreBatch, mayBeSplit: boolean): Promise<void> {
    await this.#waitForBatches(mayBeSplit && !this.#hasDeletionsInFlight ? MAX_BATCHES_IN_FLIGHT - 1 : 0);
    if (this.#failure !== undefined) {
      batch.discard();
      throw this.#failure.error;
    }
    this.#hasDeletionsInFlight = !mayBeSplit;
    // Sync every batch, because it must be durable before the slot switches.
    const written = this.#deps.write(batch, { sync: true, mayBeSplit });
    this.#inFlight.push(
      written.catch((error: unknown) => {
        this.#failure ??= { error };
      }),
    );
  }

  #put(batch: StoreBatch, entry: SnapshotEntry): void {
    const key =
      entry instanceof EntryView
        ? this.#storeKey(entry.buf, entry.keyStart, entry.keyEnd)
        : this.#storeKey(entry.key, 0, entry.key.length);
    this.#noteTree(key, GENERATION_BYTES);
    if (isRecordKey(key)) putRecord(batch, key, entry.value);
    else batch.put(key, entry.value);
  }

  /** Returns the key with the generation prefix. The buffer is valid until the next call. */
  #storeKey(buf: Buffer, start: number, end: number): Buffer {
    const whole = this.#key.first(GENERATION_BYTES + end - start);
    writeU64(whole, 0, this.generation);
    copyRange(buf, start, end, whole, GENERATION_BYTES);
    return whole;
  }

  /**
   * Raises `nextTreeId` above the tree that `key` belongs to. Dropped trees count too: they await garbage collection, so their
   * ids must not be reused.
   */
  #noteTree(key: Buffer, kindAt: number): void {
    const isOfTree = key[kindAt] === KIND_PAGE || key[kindAt] === KIND_DROPPED_TREE;
    if (isOfTree) this.nextTreeId = Math.max(this.nextTreeId, key.readUIntBE(kindAt + 1, 6) + 1);
  }
}
