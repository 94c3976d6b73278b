/**
 * Builds one database batch from the frozen sets of several slots. The batch holds:
 * - the frozen entries in key order, and the saved copies of entries that have changed since the freeze;
 * - the changes of the ordered index, and the marks of dropped trees and generations;
 * - the slot records, and the node's counters.
 *
 * Invariant: a batch holds all of a slot's frozen set or none of it, except for pages that were written ahead (pages-ahead.ts).
 * If a slot's data is dropped during encoding, the batch is discarded and rebuilt without that slot.
 */

import type { Pace } from "../../base/time/pace.ts";
import { PAGE_KEY_BYTES } from "../cache/cache-entry.ts";
import { KeyPack, SORTED_TOGETHER } from "../cache/dirty-list.ts";
import { encodeEntry } from "../cache/entry-encoder.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import {
  countersKey,
  droppedGenerationKey,
  droppedTreeKey,
  expiryKeyTime,
  incomingGenerationKey,
  slotKey,
} from "../format/key-codec.ts";
import { encodeSlotRecord } from "../format/slot-record.ts";
import { putIndexState, writeRun } from "../ordered/index-flush.ts";
import type { FrozenSet, SlotSpace } from "../slot-space.ts";
import type { Store, StoreBatch } from "../store/store.ts";

const NOTHING = Buffer.alloc(0);
/** The most pages that `measureUnseen` reads per flush of a slot. At a millisecond per read, they take a quarter of a second. */
const MEASURED_PAGES = 256;

export interface FlushPart {
  readonly space: SlotSpace;
  readonly frozen: FrozenSet;
}

/** The parts of a job that have reached the database, and the size of their batches. */
export interface WrittenJob {
  readonly parts: readonly FlushPart[];
  readonly sizeBytes: number;
}

export interface FlushJobDeps {
  readonly store: Store;
  readonly cache: RecordCache;
  readonly pace: Pace;
  /** Encodes the node's counters. */
  readonly counters: () => Buffer;
}

/** Divides a job into groups of slots, one for each batch. A group ends with the slot that brings it to `groupBytes`. */
export function splitJob(job: readonly FlushPart[], groupBytes: number): readonly (readonly FlushPart[])[] {
  const groups: FlushPart[][] = [];
  let sizeBytes = Number.POSITIVE_INFINITY;
  for (const part of job) {
    if (sizeBytes >= groupBytes) {
      groups.push([]);
      sizeBytes = 0;
    }
    groups.at(-1)?.push(part);
    sizeBytes += part.frozen.list.sizeBytes;
  }
  return groups;
}

/**
 * Encodes the frozen changes of the job's slots into one batch, leaving out any slot whose data is dropped meanwhile.
 * Returns the batch and the parts of the job that it includes. Their frozen sets are then in the phase `writing`.
 */
export async function assembleBatch(
  job: readonly FlushPart[],
  deps: FlushJobDeps,
): Promise<{ readonly batch: StoreBatch; readonly parts: readonly FlushPart[] }> {
  for (;;) {
    const parts = job.filter(({ frozen }) => !frozen.isAbandoned);
    const batch = deps.store.newBatch();
    const erasedBytes: number[] = [];
    for (const part of parts) {
      erasedBytes.push(await encodeEntries(part, batch, deps));
      await measureUnseen(part, deps.store);
    }
    if (parts.some(({ frozen }) => frozen.isAbandoned)) {
      batch.discard();
      continue;
    }
    for (const [i, part] of parts.entries()) finishPart(part, batch, erasedBytes[i] as number);
    batch.put(countersKey(), deps.counters());
    return { batch, parts };
  }
}

/** Adds a slot's frozen entries to the batch. Returns the bytes of the pages that were left out because their trees were dropped. */
async function encodeEntries({ space, frozen }: FlushPart, batch: StoreBatch, deps: FlushJobDeps): Promise<number> {
  const { slab } = deps.cache;
  const { list } = frozen;
  const target = { frozen, out: batch };
  const erase = (key: Buffer) => batch.delete(key);
  // If a dirty page belongs to a dropped tree, write a delete instead of the page.
  // This flush subtracts such a page from the slot's size. If a stored version remained, the collector would subtract it again.
  let erasedBytes = 0;
  const erasePage = (key: Buffer, value: Buffer) => {
    erasedBytes += PAGE_KEY_BYTES + value.length;
    erase(key);
  };
  const dropped = { frozen, out: { put: erasePage, delete: erase } };
  const { pace } = deps;
  frozen.phase = "encoding";
  pace.chargeTo(space.table);
  if (pace.isOver()) await pace.nextSlice();
  await encodeExpiryChanges(frozen, batch, pace);
  let order = list.order(0);
  for (let step = 0; step < list.count && !frozen.isAbandoned; step++) {
    const at = step % SORTED_TOGETHER;
    if (at === 0 && step > 0) order = list.order(step);
    const position = order[at] as number;
    const ref = frozen.writtenAhead?.[position] ? 0 : (list.refs[position] as number);
    if (ref !== 0) encodeEntry(slab, ref, deps.cache.isOfTrees(ref, frozen.droppedTrees) ? dropped : target);
    if (pace.isDue(step)) await pace.nextSlice();
  }
  if (frozen.index !== undefined && !frozen.isAbandoned) frozen.index.runs = await writeRun(frozen.index, batch, pace);
  return erasedBytes;
}

/**
 * Adds the moved entries of the expiry index to the batch, and then deletes the stale ones, which may include moved ones.
 * The records follow, because one that has returned to a previous expiry needs that entry again.
 */
async function encodeExpiryChanges(frozen: FrozenSet, batch: StoreBatch, pace: Pace): Promise<void> {
  const { movedExpiryKeys, staleExpiryKeys } = frozen;
  for (let step = 0; step < movedExpiryKeys.count && !frozen.isAbandoned; step++) {
    const key = movedExpiryKeys.at(step);
    batch.put(key, NOTHING);
    frozen.nextExpiryMs = Math.min(frozen.nextExpiryMs, expiryKeyTime(key));
    if (pace.isDue(step)) await pace.nextSlice();
  }
  for (let step = 0; step < staleExpiryKeys.count && !frozen.isAbandoned; step++) {
    batch.delete(staleExpiryKeys.at(step));
    if (pace.isDue(step)) await pace.nextSlice();
  }
}

/**
 * Updates the slot's size for pages that a command deleted without reading them, as LTRIM does.
 * The database still has those pages, so their sizes are read from there.
 * Above MEASURED_PAGES, the total is estimated from a sample.
 */
export async function measureUnseen({ space, frozen }: FlushPart, store: Store): Promise<void> {
  const { unseenPages } = frozen;
  const { count } = unseenPages;
  if (count === 0 || frozen.isAbandoned) return;
  const sampleCount = Math.min(count, MEASURED_PAGES);
  const keys = Array.from({ length: sampleCount }, (_, i) =>
    Buffer.from(unseenPages.at(Math.floor((i * count) / sampleCount))),
  );
  const values = await store.getMany(keys);
  if (frozen.isAbandoned) return;
  let seenBytes = 0;
  for (const value of values) if (value !== undefined) seenBytes += PAGE_KEY_BYTES + value.length;
  const sizeBytes = Math.round((seenBytes * count) / sampleCount);
  frozen.unseenPages = new KeyPack();
  frozen.record = { ...frozen.record, sizeBytes: Math.max(0, frozen.record.sizeBytes - sizeBytes) };
  space.sizeBytes -= sizeBytes;
}

function finishPart({ space, frozen }: FlushPart, batch: StoreBatch, erasedBytes: number): void {
  // Subtract the deleted pages of dropped trees from the size in the slot record, which recovery and snapshots rely on.
  // `RecordCache.settle` subtracts them from the size in memory after the batch is written.
  if (erasedBytes > 0)
    frozen.record = { ...frozen.record, sizeBytes: Math.max(0, frozen.record.sizeBytes - erasedBytes) };
  const { generation } = frozen.record;
  frozen.early.addTo(batch);
  if (frozen.index !== undefined) putIndexState(frozen.index, batch, frozen.record);
  for (const tree of frozen.droppedTrees) batch.put(droppedTreeKey(generation, tree), NOTHING);
  for (const dropped of frozen.droppedGenerations) batch.put(droppedGenerationKey(dropped), NOTHING);
  if (space.markedGenerations?.has(generation)) batch.delete(incomingGenerationKey(generation));
  batch.put(slotKey(space.table, space.slot), encodeSlotRecord(frozen.record));
  frozen.phase = "writing";
}
