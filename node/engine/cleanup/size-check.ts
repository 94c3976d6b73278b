/**
 * Corrects a slot's `sizeBytes` by measuring the slot's data in the database.
 * Old releases stored sizes that are too high: 0.1.0 never subtracted trimmed pages, and 0.2.0 missed some dropped trees at
 * shutdown. A quota needs the true size, so each replica of a table with a quota is measured once.
 *
 * Invariant: the measured data and the stored size that it is compared with come from the same state of the database.
 * Later writes change the true size and `sizeBytes` equally, so the difference can be applied to the current `sizeBytes`.
 */

import type { Pace } from "../../base/time/pace.ts";
import { PAGE_KEY_BYTES } from "../cache/cache-entry.ts";
import type { DirtyTracker } from "../cache/dirty-tracker.ts";
import { KEYSPACES, keyspacesRange, recordKeyOffset, treeRange } from "../format/key-codec.ts";
import type { SlotRecord } from "../format/slot-record.ts";
import { wholeRecordBytes } from "../long-records/head.ts";
import type { SlotSpace } from "../slot-space.ts";
import type { Store, StoreEntry, StoreIterator, StoreRange } from "../store/store.ts";

const SLICE_ENTRIES = 512;
const SLICE_BYTES = 1024 * 1024;

export interface SizeCheckDeps {
  readonly store: Store;
  readonly pace: Pace;
  readonly dirty: DirtyTracker;
  /** Runs `work` while no flush is running (`StoreLock.runAlone`). */
  readonly runAlone: (work: () => Promise<void>) => Promise<void>;
}

interface Part {
  readonly iterator: StoreIterator;
  readonly sizeOf: (entry: StoreEntry) => number;
}

/**
 * Sets `isSizeVerified` without measuring, if the slot's generation has never been flushed.
 * Such a generation was created by this process, so it cannot have a wrong size from an old release.
 */
export function verifyNewSize(space: SlotSpace): void {
  space.isSizeVerified ||= space.flushed.applied.index === 0 || space.flushed.generation !== space.generation;
}

/**
 * Counts the slot's stored data, corrects `sizeBytes` and sets `isSizeVerified`.
 * Changes nothing if the slot is dropped or changes its generation meanwhile.
 * Rejects with the store's errors, or with the signal's reason.
 */
export async function verifySize(space: SlotSpace, deps: SizeCheckDeps, signal: AbortSignal): Promise<void> {
  const parts: Part[] = [];
  try {
    let record = space.flushed;
    await deps.runAlone(async () => {
      record = space.flushed;
      if (record.generation === space.generation && record.applied.index > 0)
        await openParts(record, deps.store, parts);
    });
    if (record.generation !== space.generation) return;
    let storedBytes = 0;
    for (const part of parts) {
      for await (const sizeBytes of countSlices(part, deps.pace, signal)) {
        storedBytes += sizeBytes;
        space.checkedBytes = storedBytes;
      }
    }
    if (record.generation !== space.generation || space.isDropped) return;
    space.sizeBytes += storedBytes - record.sizeBytes;
    space.isSizeVerified = true;
    if (space.appliedIndex > 0) deps.dirty.enqueue(space);
  } finally {
    space.checkedBytes = 0;
    for (const { iterator } of parts) await iterator.close();
  }
}

/** Returns the range of a slot's pages. Trees from `nextTreeId` on are left out: they were written ahead of an unfinished flush. */
export function storedPagesRange({ generation, nextTreeId }: SlotRecord): StoreRange {
  return { gte: treeRange(generation, 1).gte, lt: treeRange(generation, nextTreeId).gte };
}

export function sizeOfPage({ value }: StoreEntry): number {
  return PAGE_KEY_BYTES + value.length;
}

async function openParts(record: SlotRecord, store: Store, parts: Part[]): Promise<void> {
  const { generation, nextTreeId } = record;
  const snapshot = store.snapshot();
  try {
    const sizeOf = ({ key, value }: StoreEntry) =>
      key.length - recordKeyOffset(key) + wholeRecordBytes(value, 0, value.length);
    parts.push({ iterator: store.iterate(keyspacesRange(generation, 0, 1), snapshot), sizeOf });
    parts.push({ iterator: store.iterate(keyspacesRange(generation, 1, KEYSPACES), snapshot), sizeOf });
    if (nextTreeId > 1) parts.push({ iterator: store.iterate(storedPagesRange(record), snapshot), sizeOf: sizeOfPage });
  } finally {
    await snapshot.close();
  }
}

/** Reads the part in slices, and yields the size of each slice. */
async function* countSlices({ iterator, sizeOf }: Part, pace: Pace, signal: AbortSignal): AsyncGenerator<number> {
  for (;;) {
    signal.throwIfAborted();
    const entries = await iterator.next(SLICE_ENTRIES, SLICE_BYTES);
    if (entries.length === 0) return;
    if (pace.isOver()) await pace.nextSlice();
    yield entries.reduce((sum, entry) => sum + sizeOf(entry), 0);
  }
}
