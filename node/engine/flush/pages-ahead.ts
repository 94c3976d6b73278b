/**
 * Writes the new pages of a large frozen set in small batches, ahead of the set's final batch.
 * A value of 100 MB must not be one batch, because LevelDB grows a batch by copying it on this thread, and then holds several
 * copies.
 *
 * Invariants
 * 1. Only pages that no stored data refers to are written ahead. So only the final batch changes the slot's stored state.
 * 2. The log entries that created the pages are durable. After a crash, the replay creates the same pages again.
 *    If those entries are truncated from the log instead, `dropPagesAhead` deletes the new trees.
 * 3. A generation that no slot record names yet is marked as incoming until the final batch, so that a restart drops it.
 */

import { readU48 } from "../../base/bytes/bytes.ts";
import { FLAG_ABSENT, FLAG_PAGE } from "../cache/cache-entry.ts";
import { encodeEntry } from "../cache/entry-encoder.ts";
import { countersKey, incomingGenerationKey, rawPageKey, slotKey, treeRange } from "../format/key-codec.ts";
import { decodeSlotRecord } from "../format/slot-record.ts";
import type { FrozenSet, SlotSpace } from "../slot-space.ts";
import type { Store, StoreBatch } from "../store/store.ts";
import { type TreeId, View } from "../transaction.ts";
import { type FlushJobDeps, type FlushPart, measureUnseen } from "./flush-job.ts";

const NOTHING = Buffer.alloc(0);
/**
 * A batch is closed at this size. Its last group of entries still leaves it below 4 MiB, which LevelDB copies in a millisecond or
 * two.
 */
const BATCH_BYTES = 3 * 1024 * 1024;
/** Entries of the dirty list that are looked at together. */
const GROUP_ENTRIES = 128;
const DELETED_PAGES_A_BATCH = 512;
const LAST_TREE = 2 ** 48 - 1;

/** Whether a part exceeds BATCH_BYTES and has enough pages to write them ahead. */
export function isLargePart({ frozen }: FlushPart): boolean {
  return frozen.list.sizeBytes > BATCH_BYTES && frozen.list.hasMorePagesThan(GROUP_ENTRIES);
}

/**
 * Writes the part's new pages, and marks them in `frozen.writtenAhead`. Returns the bytes written.
 * Rejects with the store's errors.
 */
export async function writePagesAhead({ space, frozen }: FlushPart, deps: FlushJobDeps): Promise<number> {
  const { store, cache, pace } = deps;
  // Measure the deleted pages first. A deleted page may have been recreated, and writing it ahead would hide its old size.
  await measureUnseen({ space, frozen }, store);
  const { list, record } = frozen;
  const [value] = await store.getMany([slotKey(space.table, space.slot)]);
  const stored = value && decodeSlotRecord(value);
  const isNamed = stored?.generation === record.generation;
  const firstNewTree = isNamed ? stored.nextTreeId : 0;
  const written = new Uint8Array(list.count);
  pace.chargeTo(space.table);
  let sizeBytes = 0;
  let from = 0;
  const fillBatch = async (batch: StoreBatch): Promise<void> => {
    for (; from < list.count && batch.sizeBytes < BATCH_BYTES; from += GROUP_ENTRIES) {
      for (const position of await findNewPages(frozen, { from, firstNewTree }, deps)) {
        const ref = list.refs[position] as number;
        if (ref === 0 || frozen.isAbandoned) continue;
        encodeEntry(cache.slab, ref, { frozen, out: batch });
        written[position] = 1;
      }
      if (pace.isOver()) await pace.nextSlice();
    }
  };
  let writing = Promise.resolve();
  while (from < list.count && !frozen.isAbandoned) {
    const batch = store.newBatch();
    // Fill this batch while the previous batch is being written. Wait for both before throwing an error of either.
    const ends = await Promise.allSettled([writing, fillBatch(batch)]);
    const failure = ends.find((end) => end.status === "rejected");
    if (failure !== undefined) {
      batch.discard();
      throw failure.reason;
    }
    if (!isNamed) {
      space.markedGenerations = new Set(space.markedGenerations).add(record.generation);
      batch.put(incomingGenerationKey(record.generation), NOTHING);
      batch.put(countersKey(), deps.counters());
    }
    sizeBytes += batch.sizeBytes;
    writing = store.write(batch, { sync: true });
  }
  await writing;
  frozen.writtenAhead = written;
  return sizeBytes;
}

/** Deletes the pages of trees that are newer than the stored slot record. No flush may be running. */
export async function dropPagesAhead(
  space: SlotSpace,
  store: Store,
  write: (batch: StoreBatch) => Promise<void>,
): Promise<void> {
  const [value] = await store.getMany([slotKey(space.table, space.slot)]);
  if (value === undefined) return;
  const { generation, nextTreeId } = decodeSlotRecord(value);
  const iterator = store.iterate({
    gte: treeRange(generation, nextTreeId).gte,
    lt: treeRange(generation, LAST_TREE).lt,
  });
  try {
    for (;;) {
      const pages = await iterator.next(DELETED_PAGES_A_BATCH);
      if (pages.length === 0) return;
      const batch = store.newBatch();
      for (const { key } of pages) batch.delete(key);
      await write(batch);
    }
  } finally {
    await iterator.close();
  }
}

/** The positions, within one group of the list, of pages that belong to new trees or that the database lacks. */
async function findNewPages(
  frozen: FrozenSet,
  group: { readonly from: number; readonly firstNewTree: TreeId },
  { cache, store }: FlushJobDeps,
): Promise<readonly number[]> {
  if (frozen.isAbandoned) return [];
  const found: number[] = [];
  const unsure: number[] = [];
  const keys: Buffer[] = [];
  const key = new View();
  for (let position = group.from; position < Math.min(frozen.list.count, group.from + GROUP_ENTRIES); position++) {
    const ref = frozen.list.refs[position] as number;
    if (ref === 0 || (cache.flagsOf(ref) & (FLAG_PAGE | FLAG_ABSENT)) !== FLAG_PAGE) continue;
    cache.viewKey(ref, key);
    const tree = readU48(key.buf, key.start);
    if (frozen.droppedTrees.has(tree)) continue;
    if (tree >= group.firstNewTree) found.push(position);
    else {
      unsure.push(position);
      keys.push(Buffer.from(rawPageKey(frozen.record.generation, key)));
    }
  }
  // New pages are usually consecutive. If the group's last page is already stored, skip the lookups for the other pages.
  if (keys.length === 0 || (await store.getMany(keys.slice(-1)))[0] !== undefined) return found;
  const values = await store.getMany(keys);
  return [...found, ...unsure.filter((_, i) => values[i] === undefined)];
}
