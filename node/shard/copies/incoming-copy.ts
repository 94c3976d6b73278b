/**
 * Makes an incoming generation hold exactly the entries of a snapshot, whatever an earlier copy has left in it.
 *
 * Invariants
 * 1. What was left is read once, in the order of its keys. Each entry is in a range that matches the snapshot's, or is deleted.
 * 2. An entry is written only after all that was left up to its key has been read, and behind the deletions from that.
 * 3. At most two batches are in flight while the next one is made, and one with deletions is in flight alone.
 * 4. Once a batch has failed, so does the next call, and no other batch is begun.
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
import type { RecordWriter } from "../../engine/long-records/record-writer.ts";
import { WholeIterator } from "../../engine/long-records/whole-iterator.ts";
import type { Store, StoreBatch, StoreIterator } from "../../engine/store/store.ts";
import type { RangeComparison, SnapshotEntry, SnapshotRange } from "../replica/replica-log.ts";
import { describeRange, isRangeFull, sizeOfEntries } from "./copy-ranges.ts";

/** Callers gather this much for one synced write. It is half of a snapshot sender's window. */
export const WRITE_BYTES = 1536 * 1024;
const GENERATION_BYTES = 8;
const USUAL_KEY_BYTES = 512;
/** What is read from the database, or put into a batch, in one turn: less than a millisecond. */
const SLICE_ENTRIES = 1024;
const SLICE_BYTES = 256 * 1024;
/** Deletions wait for the next write, up to so many. */
const MAX_STALE_KEYS = 1024;
/** RocksDB stages the second one while it syncs the first. */
const MAX_BATCHES_IN_FLIGHT = 2;

export interface IncomingCopyDeps {
  readonly store: Store;
  readonly write: Store["write"];
  readonly writer: RecordWriter;
  readonly pace: Pace;
  /** Ends the reading of what was left, of which there may be gigabytes between two keys of the snapshot. */
  readonly signal: AbortSignal | undefined;
}

/** The next entries of a generation as a snapshot has them; none at the end. */
export async function readSlice(iterator: StoreIterator | undefined, maxBytes = SLICE_BYTES): Promise<SnapshotEntry[]> {
  const entries = (await iterator?.next(SLICE_ENTRIES, maxBytes)) ?? [];
  return entries.map((entry) => withoutKeyPrefix(entry, GENERATION_BYTES));
}

export class IncomingCopy {
  readonly generation: Generation;
  /** Above the id of every tree that was written or kept. */
  nextTreeId = 1;
  readonly #deps: IncomingCopyDeps;
  readonly #key = new ScratchBuffer(USUAL_KEY_BYTES);
  /** The oldest comes first. They never reject. */
  readonly #inFlight: Promise<void>[] = [];
  #hasDeletionsInFlight = false;
  #failure: { readonly error: unknown } | undefined;
  #isAllRead: boolean;
  #iterator: StoreIterator | undefined;
  /** Read and not looked at yet, the highest key first. */
  #ahead: SnapshotEntry[] = [];
  #staleKeys: Buffer[] = [];
  /** Has what `append` has taken since the last write. */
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

  /** Durable once `finish` has resolved. It walks `entries` once. */
  async write(entries: Iterable<SnapshotEntry>): Promise<void> {
    if (this.#isAllRead) return await this.#writeBatch(entries);
    const all = [...entries];
    const last = all.at(-1);
    if (last !== undefined) this.#markStale(await this.#takeThrough(last.key));
    await this.#writeBatch(all);
  }

  /**
   * In place of `write`, for a copy that was not resumed. It copies the entries at once, so that their buffers die young,
   * and writes them when they come to `batchBytes`.
   */
  async append(entries: Iterable<SnapshotEntry>, batchBytes: number): Promise<void> {
    assert(this.#isAllRead && this.#staleKeys.length === 0, "only a new copy is appended to");
    const { store, pace } = this.#deps;
    if (pace.isOver()) await pace.nextSlice();
    this.#open ??= store.newBatch();
    await this.#fill(this.#open, entries);
    if (this.#open.sizeBytes >= batchBytes) await this.#sendOpen();
  }

  /** Deletes what was left behind the snapshot's last key. */
  async finish(): Promise<void> {
    this.#markStale(await this.#takeThrough(undefined));
    if (this.#staleKeys.length > 0) await this.#writeBatch([]);
    await this.#sendOpen();
    await this.#waitForBatches(0);
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  /** Resolves with whether all that it was given is written. */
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

  /** Takes what was left up to a key, or all. It returns as much as a range can hold, and the rest is stale. */
  async #takeThrough(lastKey: Buffer | undefined): Promise<readonly SnapshotEntry[]> {
    const taken: SnapshotEntry[] = [];
    for (let valueBytes = 0; !this.#isAllRead; ) {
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
    // A resumed copy compares whatever it finds, so half a batch does no harm. A stale key may be put again, though.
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
    // LevelDB's later synced batches do not cover it (docs/decisions/0010): it must be durable before the switch.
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
    if (isRecordKey(key)) this.#deps.writer.put(batch, key, entry.value);
    else batch.put(key, entry.value);
  }

  /** Valid until the next call. */
  #storeKey(buf: Buffer, start: number, end: number): Buffer {
    const whole = this.#key.first(GENERATION_BYTES + end - start);
    writeU64(whole, 0, this.generation);
    copyRange(buf, start, end, whole, GENERATION_BYTES);
    return whole;
  }

  /** A tree that waits for the collector does so here, too: its id must not be given to another one. */
  #noteTree(key: Buffer, kindAt: number): void {
    const isOfTree = key[kindAt] === KIND_PAGE || key[kindAt] === KIND_DROPPED_TREE;
    if (isOfTree) this.nextTreeId = Math.max(this.nextTreeId, key.readUIntBE(kindAt + 1, 6) + 1);
  }
}
