/**
 * Writes the ordered index's part of a flush: a run of the changed keys, and the index's state.
 * Both go into the batch with the slot's records.
 */

import { assert } from "../../base/assert.ts";
import type { Pace } from "../../base/time/pace.ts";
import { indexStateKey } from "../format/key-codec.ts";
import type { SlotRecord } from "../format/slot-record.ts";
import type { StoreBatch } from "../store/store.ts";
import { encodeIndexState, NO_TYPE, REMOVING, type StoredRuns } from "./index-format.ts";
import type { KeyBlock } from "./key-block.ts";
import { wholeBlockCursors } from "./key-cursors.ts";
import { SourceMerge } from "./key-merge.ts";
import { RunWriter } from "./run-format.ts";
import type { FrozenIndex, SlotIndex } from "./slot-index.ts";

interface NewRun {
  readonly index: SlotIndex;
  /** The keys for the run, with the oldest block first. */
  readonly blocks: readonly KeyBlock[];
}

/** Puts the keys into the batch as the index's newest run. Returns the runs that the index has once the batch is written. */
export async function writeRun({ index, blocks }: NewRun, batch: StoreBatch, pace: Pace): Promise<StoredRuns> {
  const { generation, runs } = index;
  if (blocks.length === 0) return runs;
  const writer = new RunWriter(batch, { generation, run: runs.nextId });
  const merge = new SourceMerge(blocks.flatMap(wholeBlockCursors));
  for (let step = 0, first = merge.first; first !== undefined; first = merge.first) {
    if (first.type !== NO_TYPE || runs.list.length > 0) writer.add(first);
    merge.skip();
    if (pace.isDue(step++)) await pace.nextSlice();
  }
  writer.endBlock();
  if (writer.entryCount === 0) return runs;
  assert(
    index.isMaintained && index.runs === runs,
    "a run is added to a maintained index, while nothing else changes it",
  );
  return { list: [...runs.list, { id: runs.nextId, entryCount: writer.entryCount }], nextId: runs.nextId + 1 };
}

/** Adds the index's state to the batch. `record` is the slot record in the same batch. */
export function putIndexState({ index, runs }: FrozenIndex, batch: StoreBatch, record: SlotRecord): void {
  const { generation, isMaintained, buildFrom } = index;
  // Write the phase `removing` only once. The removal deletes the state key when it finishes, which may have happened since this
  // flush began. A second write would bring that key back.
  if (!isMaintained && index.isStored) return;
  index.mayBeStored = true;
  batch.put(
    indexStateKey(generation),
    encodeIndexState(index.isDistrusted ? REMOVING : { isMaintained, buildFrom, runs }, record),
  );
}
