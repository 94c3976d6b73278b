/** What a flush writes of a slot's ordered index, in the batch of its records: the changed entries and the index's state. */

import { indexStateKey } from "../key-codec.ts";
import type { Pace } from "../pace.ts";
import type { SlotRecord } from "../slot-record.ts";
import type { StoreBatch } from "../store.ts";
import { encodeIndexState, NO_TYPE, writeIndexEntry } from "./index-format.ts";
import type { FrozenIndex } from "./slot-index.ts";

/** In sorted runs, which the storage engine inserts faster. */
export async function encodeIndexChanges({ index, blocks }: FrozenIndex, batch: StoreBatch, pace: Pace): Promise<void> {
  const place = { generation: index.generation, keyspace: 0 };
  for (const block of blocks) {
    const order = block.sorted();
    const entry = { buf: block.buf, start: 0, end: 0, type: NO_TYPE, endMs: 0 };
    for (let position = 0; position < block.count; position++) {
      const at = order[position] as number;
      place.keyspace = block.keyspaceOf(at);
      entry.start = block.keyStart(at);
      entry.end = block.keyEnd(at);
      entry.type = block.typeOf(at);
      entry.endMs = block.numberOf(at);
      writeIndexEntry(batch, place, entry);
      if (pace.isDue(position)) await pace.nextTurn();
    }
  }
}

/** @param record the slot record of the same batch. */
export function putIndexState({ index }: FrozenIndex, batch: StoreBatch, record: SlotRecord): void {
  // The removal may have ended, and deleted the state, since the freeze.
  if (!index.isMaintained && index.isStored) return;
  index.mayBeStored = true;
  batch.put(indexStateKey(index.generation), encodeIndexState(index, record));
}
