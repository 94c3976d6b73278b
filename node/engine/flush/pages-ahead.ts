/**
 * Splits up a large flush: its new pages are written in small batches, before the atomic final batch.
 * A value of 100 MB must not go into one batch. The storage engine would hold several copies of it.
 *
 * Invariants
 * 1. A page is written early only if no stored data refers to it. So only the final batch changes the slot's stored state.
 * 2. The log entries that created the pages are durable. After a crash, the replay creates the same pages again.
 *    If those entries are truncated from the log instead, `dropPagesAhead` deletes the new trees.
 * 3. If the pages belong to a generation that was never flushed, that generation is marked as incoming until the final batch.
 *    So a restart before the final batch drops it.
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
 * A batch of pages is written once it reaches this size. Pages are added in groups, so it can end up larger, but below 4 MiB.
 */
const BATCH_BYTES = 3 * 1024 * 1024;
/** How many dirty entries one call of `findNewPages` checks. */
const GROUP_ENTRIES = 128;
const DELETED_PAGES_A_BATCH = 512;
const LAST_TREE = 2 ** 48 - 1;

/** Whether a part exceeds BATCH_BYTES and has enough pages to write them ahead. */
export function isLargePart({ frozen }: FlushPart): boolean {
  return frozen.list.sizeBytes > BATCH_BYTES && frozen.list.hasMorePagesThan(GROUP_ENTRIES);
}

/**
 * Writes a slot's new pages before the final batch of its flush, and returns the bytes written.
 * The pages are flagged in `frozen.writtenAhead`, so that the final batch skips them. Rejects with the store's errors.
 */
export async function writePagesAhead({ space, frozen }: FlushPart, deps: FlushJobDeps): Promise<number> {
  const { store, cache, pace } = deps;
  // Read the stored sizes of deleted pages before writing anything.
  // A new page may reuse a deleted page's number, and would overwrite it.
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

/**
 * Deletes the new trees that an unfinished flush has written: all trees from the stored slot record's `nextTreeId` on.
 * No flush may run during the call.
 */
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

/**
 * Checks GROUP_ENTRIES entries of the frozen dirty list, starting at `group.from`, and returns the positions of the new pages.
 * A page is new if its tree is new, or if the database does not have the page.
 */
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
  // Look up only the last page at first. If it is already stored, assume that the other pages are too, because new pages are
  // usually consecutive. A new page that is missed here goes into the final batch.
  if (keys.length === 0 || (await store.getMany(keys.slice(-1)))[0] !== undefined) return found;
  const values = await store.getMany(keys);
  return [...found, ...unsure.filter((_, i) => values[i] === undefined)];
}
