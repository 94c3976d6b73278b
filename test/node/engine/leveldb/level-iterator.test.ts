import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { heapCollector } from "../../../../node/base/process/heap-collector.ts";
import { measureAnonymousBytes } from "../../../../node/base/process/process-memory.ts";
import { LevelStore } from "../../../../node/engine/leveldb/leveldb-store.ts";

const PAGE_BYTES = 4096;
const MIB = 1024 * 1024;
let location: string;
let store: LevelStore;
let abandonedBytes = 0;

beforeAll(async () => {
  location = await mkdtemp(join(tmpdir(), "pika-level-"));
  const onAbandoned = (sizeBytes: number) => {
    abandonedBytes += sizeBytes;
  };
  store = new LevelStore({ location, memtableBytes: MIB, blockCacheBytes: MIB, onAbandoned });
  await store.open();
  const batch = store.newBatch();
  for (let key = 0; key < 100; key++) batch.put(Buffer.from([key]), Buffer.alloc(PAGE_BYTES, key));
  await store.write(batch, { sync: false });
});
afterAll(async () => {
  await store.close();
  await rm(location, { recursive: true, force: true });
});

async function readPages(lastKey: number, limit: number): Promise<number> {
  const iterator = store.iterate({ gte: Buffer.from([0]), lt: Buffer.from([lastKey + 1]), limit });
  const entries = await iterator.next(1000);
  await iterator.close();
  return entries.length;
}

test("closed iterators do not retain the memory of their last batch", async () => {
  const collectYoung = heapCollector("young");
  const before = measureAnonymousBytes();
  // In total, these iterators read 240 MiB.
  for (let count = 0; count < 1024; count++) {
    expect(await readPages(99, 60)).toBe(60);
    if (count % 16 === 0) collectYoung();
  }
  expect(measureAnonymousBytes() - before).toBeLessThan(100 * MIB);
});

test("the final batch of a range, which the LevelDB binding retains, is reported as abandoned bytes", async () => {
  abandonedBytes = 0;
  await readPages(99, 60);
  expect(abandonedBytes).toBeLessThan(4 * PAGE_BYTES);
  expect(await readPages(49, 60)).toBe(50);
  expect(abandonedBytes).toBeGreaterThan(50 * PAGE_BYTES);
});
