/**
 * Makes one batch of the frozen sets of some slots: entries by key, what changed since as it was, the ordered index, markers of dropped
 * trees and generations, the slot record, and the node's counters.
 * Invariant: a batch holds a slot's frozen set whole or not at all, but for pages that went ahead of it.
 * Where a slot's data is dropped while it is being
 * encoded, the batch is thrown away and made again without that slot.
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
  incomingGenerationKey,
  slotKey,
} from "../format/key-codec.ts";
import { encodeSlotRecord } from "../format/slot-record.ts";
import { putIndexState, writeRun } from "../ordered/index-flush.ts";
import type { FrozenSet, SlotSpace } from "../slot-space.ts";
import type { Store, StoreBatch } from "../store/store.ts";

const NOTHING = Buffer.alloc(0);
/** Read for one flush of a slot: a quarter of a second on a disk that takes a millisecond. */
const MEASURED_PAGES = 256;

export interface FlushPart {
  readonly space: SlotSpace;
  readonly frozen: FrozenSet;
}

export interface FlushJobDeps {
  readonly store: Store;
  readonly cache: RecordCache;
  readonly pace: Pace;
  /** Encodes the node's counters. */
  readonly counters: () => Buffer;
}

/** The batch, and the parts that it holds: those not abandoned meanwhile, now in the phase `writing`. */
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

/** Answers the bytes of the pages that it has left out because their trees were dropped. */
async function encodeEntries({ space, frozen }: FlushPart, batch: StoreBatch, deps: FlushJobDeps): Promise<number> {
  const { slab } = deps.cache;
  const { list } = frozen;
  const target = { frozen, out: batch };
  const erase = (key: Buffer) => batch.delete(key);
  // Not left to the collector: it takes what it finds of a tree from the slot's size, which the cache does for these.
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
  // Before the puts: a record may have an earlier expiry again.
  for (let step = 0; step < frozen.staleExpiryKeys.count; step++) {
    if (frozen.isAbandoned) return 0;
    batch.delete(frozen.staleExpiryKeys.at(step));
    if (pace.isDue(step)) await pace.nextSlice();
  }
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

/** Takes pages that were deleted unread from the slot's size, as the database still has them; of many by a sample. */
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
  // The slot itself loses these bytes when the flush settles. A crash or a snapshot sees only this record.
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
