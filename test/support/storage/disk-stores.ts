/** Creates RocksDB stores for tests. Their memtables are so small that a few megabytes make several SST files. */

import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { RocksStore } from "../../../node/engine/rocksdb/rocksdb-store.ts";
import type { DiskStore } from "../../../node/engine/store/disk-store.ts";

const MIB = 1024 * 1024;

export const SMALL_TUNING = { memtableBytes: MIB, blockCacheBytes: MIB, indexBytes: 64 * MIB, descriptors: 1000 };

export function createDiskStore(location: string): RocksStore {
  return new RocksStore({ location, tuning: SMALL_TUNING });
}

export async function putAll(store: DiskStore, entries: Iterable<readonly [Buffer, Buffer]>): Promise<void> {
  const batch = store.newBatch();
  for (const [key, value] of entries) batch.put(key, value);
  await store.write(batch, { sync: true });
}

/** Runs the store's check from start to end, and returns the number of steps. */
export async function checkStore(store: DiskStore): Promise<number> {
  let count = 1;
  for (let step = await store.check(undefined); step.next !== undefined; count++) step = await store.check(step.next);
  return count;
}

/** The paths of a folder's files whose names match, sorted. */
export function filesIn(folder: string, pattern: RegExp): string[] {
  return readdirSync(folder)
    .filter((name) => pattern.test(name))
    .toSorted()
    .map((name) => join(folder, name));
}

/** Flips one bit of a file in place, so that a process with the file open sees the change. A second call undoes it. */
export function flipBit(path: string, offset: number, bit = 0): void {
  const bytes = readFileSync(path).subarray(0, offset + 1);
  bytes.writeUInt8(bytes.readUInt8(offset) ^ (1 << bit), offset);
  writeFileSync(path, bytes, { flag: "r+" });
}
