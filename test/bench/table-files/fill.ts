/**
 * Builds a very large database with the product's LevelStore, as cheaply as possible.
 * Keys are written in order, so LevelDB moves SST files between levels without merging them.
 * A full memtable yields an SST file of nearly the size that the product uses.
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
/** The fill stops when the free disk space falls to this level. */
const LEAST_FREE_BYTES = 20e9;

/** Returns the number of records written, which is below `records` if time or disk space ran out. */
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
