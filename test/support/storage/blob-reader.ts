/**
 * Builds a RocksDB database with 4 kB values in many blob files, and reads it: `node blob-reader.ts LOCATION WORK COUNT`.
 * The reader is a separate process, so that a test can limit its memory or run it without `node:ffi`.
 * The process prints how many bytes the workload has read from the disk.
 */

import assert from "node:assert";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { heapCollector } from "../../../node/base/process/heap-collector.ts";
import { RocksStore } from "../../../node/engine/rocksdb/rocksdb-store.ts";
import { putAll, SMALL_TUNING } from "./disk-stores.ts";

export const BLOB_READER = import.meta.filename;
export const VALUE_BYTES = 4000;
const VALUES = { gte: Buffer.from("value"), lt: Buffer.from("w") };
const SLICE_VALUES = 64;

const keyOf = (index: number, prefix = "value") => Buffer.from(`${prefix}${String(index).padStart(9, "0")}`);

async function withStore(location: string, use: (store: RocksStore) => Promise<void>): Promise<void> {
  const store = new RocksStore({ location, tuning: { ...SMALL_TUNING, memtableBytes: 2 ** 24 } });
  await store.open();
  await use(store).finally(() => store.close());
}

/** Writes the database. Neighbouring keys go into different blob files, so a scan reads from all files at once. */
export function writeBlobs(location: string, fileCount: number, valuesPerFile: number): Promise<void> {
  return withStore(location, async (store) => {
    const writeFile = async (keys: readonly Buffer[]) => {
      await putAll(
        store,
        keys.map((key) => [key, randomBytes(VALUE_BYTES)] as const),
      );
      await store.flushMemtable();
    };
    // Compactions rewrite the oldest quarter of the blob files.
    // Fill that quarter with dummy files whose keys no compaction reaches.
    for (let file = 0; file < fileCount / 2; file++) await writeFile([keyOf(file, "old")]);
    for (let file = 0; file < fileCount; file++)
      await writeFile(Array.from({ length: valuesPerFile }, (_, at) => keyOf(at * fileCount + file)));
  });
}

async function scan(store: RocksStore, count: number): Promise<void> {
  const iterator = store.iterate({ ...VALUES, limit: count });
  let readCount = 0;
  for (let slice = await iterator.next(1); slice.length > 0; slice = await iterator.next(SLICE_VALUES)) {
    readCount += slice.length;
    // Collect garbage regularly. Otherwise the heap would use up the part of the memory limit that the page cache needs.
    if (readCount % (16 * SLICE_VALUES) === SLICE_VALUES + 1) heapCollector()();
  }
  await iterator.close();
  assert.equal(readCount, count);
}

/** Reads a fifth of the values, in a scattered order that is the same in each run. */
async function get(store: RocksStore, count: number, beside?: () => Promise<void>): Promise<void> {
  for (let at = 0, seed = 1; at < count / 5; at++) {
    if (at % SLICE_VALUES === 0) await beside?.();
    seed = (seed * 48_271) % (2 ** 31 - 1);
    assert.equal(store.getSync(keyOf(seed % count))?.length, VALUE_BYTES);
    if (at % (16 * SLICE_VALUES) === 0) heapCollector()();
  }
}

const WORK = {
  scan,
  get,
  getBesideScans: (store: RocksStore, count: number) => get(store, count, () => scan(store, 2)),
  compact: (store: RocksStore) => store.compactAll(true),
};
export type BlobWork = keyof typeof WORK;

if (import.meta.main) {
  const [location = "", work, count] = process.argv.slice(2);
  const diskBytes = () => Number(/^read_bytes: (\d+)/m.exec(readFileSync("/proc/self/io", "utf8"))?.[1]);
  await withStore(location, async (store) => {
    const beforeBytes = diskBytes();
    await WORK[work as BlobWork](store, Number(count));
    process.stdout.write(`${diskBytes() - beforeBytes}\n`);
  });
}
