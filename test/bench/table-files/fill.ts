/**
 * Builds a very large database with the product's store as cheaply as possible. The keys are written in order, so LevelDB
 * moves tables from level to level and merges none. A full memtable makes a table of nearly the product's table size.
 */

import { statfsSync } from "node:fs";
import { LEVEL_BLOCK_CACHE_BYTES, LEVEL_MEMTABLE_BYTES } from "../../../node/engine/engine-options.ts";
import { LevelStore } from "../../../node/engine/leveldb/leveldb-store.ts";
import { HASH_STEP, keyOf, newValue } from "./records.ts";

interface Fill {
  readonly location: string;
  readonly records: number;
  readonly valueBytes: number;
  readonly timeoutMs: number;
}

const BATCH_RECORDS = 250;
/** The fill stops before the disk has less room than this. */
const LEAST_FREE_BYTES = 20e9;

/** Returns how many records were written: fewer than were asked for if the time or the room on the disk ran out. */
export async function fillInOrder({ location, records, valueBytes, timeoutMs }: Fill): Promise<number> {
  const store = new LevelStore({
    location,
    memtableBytes: LEVEL_MEMTABLE_BYTES,
    blockCacheBytes: LEVEL_BLOCK_CACHE_BYTES,
  });
  await store.open();
  const endMs = performance.now() + timeoutMs;
  let written = 0;
  while (written < records && performance.now() < endMs && freeBytes(location) > LEAST_FREE_BYTES) {
    const batch = store.newBatch();
    for (let i = 0; i < BATCH_RECORDS; i++) batch.put(keyOf(written++ * HASH_STEP), newValue(valueBytes));
    await store.write(batch, { sync: false });
  }
  await store.close();
  return written;
}

function freeBytes(location: string): number {
  const { bavail, frsize } = statfsSync(location);
  return bavail * frsize;
}
