import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { BatchWriter } from "../../../../node/engine/rocksdb/batch-writer.ts";
import { loadBinding, type NativeDatabase } from "../../../../node/engine/rocksdb/binding.ts";
import { RocksStore } from "../../../../node/engine/rocksdb/rocksdb-store.ts";
import { nativeOptions } from "../../../../node/engine/rocksdb/tuning.ts";
import { PackedBatch } from "../../../../node/engine/store/packed-batch.ts";
import { canMount, SmallDisk } from "../../../support/limits/small-disk.ts";
import { SMALL_TUNING } from "../../../support/storage/disk-stores.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";

const BATCH_KEYS = 2000;

function newLocation(): string {
  const root = makeFolder();
  return join(root, "database");
}

async function openStore(location: string): Promise<RocksStore> {
  const store = new RocksStore({ location, tuning: SMALL_TUNING });
  await store.open();
  onTestFinished(() => store.close().catch(() => undefined));
  return store;
}

function createWriter(database: NativeDatabase): BatchWriter {
  return new BatchWriter({ database, withoutWal: database }, SMALL_TUNING.memtableBytes);
}

function keysOf(batch: number): Buffer[] {
  return Array.from({ length: BATCH_KEYS }, (_, i) => Buffer.from(`${batch} ${i}`));
}

async function countFound(store: RocksStore, batchCount: number): Promise<number> {
  const keys = Array.from({ length: batchCount }, (_, batch) => keysOf(batch)).flat();
  return (await store.getMany(keys)).filter((value) => value !== undefined).length;
}

test.each(["ends", "fails"])(
  "a batch is prepared during a WAL sync, but is not committed before the sync %s",
  async (end) => {
    const { Database, constants } = loadBinding();
    const database = new Database();
    database.open(newLocation(), nativeOptions(SMALL_TUNING, { maxOpenFiles: 20, filterBits: 10 }));
    onTestFinished(() => database.close());
    const held = Promise.withResolvers<void>();
    Object.defineProperty(database, "syncWal", { value: held.promise.then.bind(held.promise) });
    const writer = createWriter(database);
    const synced = writer.sync();
    const batch = new PackedBatch();
    for (const key of keysOf(0)) batch.put(key, Buffer.alloc(200));
    const chunks = batch.take();
    const written = writer.write(chunks, "split");
    while (chunks.some(({ length }) => length > 0)) await nextTurn();
    const isStored = (key: Buffer) => database.getSync(key, constants.ALWAYS_CREATE_NEW_BUFFER_FLAG) !== undefined;
    expect(keysOf(0).some(isStored)).toBe(false);
    if (end === "ends") held.resolve();
    else held.reject(new Error("no space left on device"));
    const outcomes = await Promise.allSettled([synced, written]);
    const expected = end === "ends" ? "fulfilled" : "rejected";
    expect(outcomes.map(({ status }) => status)).toEqual([expected, expected]);
    expect(keysOf(0).filter(isStored)).toHaveLength(end === "ends" ? BATCH_KEYS : 0);
  },
);

test.each([
  ["nothing", 0, false],
  ["cur-size-all-mem-tables", 2 * SMALL_TUNING.memtableBytes, true],
  ["actual-delayed-write-rate", 1000, true],
  ["is-write-stopped", 1, true],
])("a commit moves to another thread only if RocksDB may stall it: %s is %d", async (property, value, leavesThread) => {
  const database = new (loadBinding().Database)();
  database.open(newLocation(), nativeOptions(SMALL_TUNING, { maxOpenFiles: 20, filterBits: 10 }));
  onTestFinished(() => database.close());
  const read = database.getDBIntProperty.bind(database);
  Object.defineProperty(database, "getDBIntProperty", {
    value: (name: string) => (name === `rocksdb.${property}` ? value : read(name)),
  });
  const batch = new PackedBatch();
  batch.put(Buffer.from("k"), Buffer.from("v"));
  let isWritten = false;
  const written = createWriter(database)
    .write(batch.take(), "split")
    .then(() => {
      isWritten = true;
    });
  // Run only microtasks. A write on another thread cannot complete during them, but a synchronous write can.
  for (let i = 0; i < 10; i++) await Promise.resolve();
  expect(isWritten).toBe(!leavesThread);
  await written;
  expect(read(`rocksdb.${property}`) !== undefined).toBe(leavesThread);
  expect(database.getSync(Buffer.from("k"), loadBinding().constants.ALWAYS_CREATE_NEW_BUFFER_FLAG)).toEqual(
    Buffer.from("v"),
  );
});

test.runIf(canMount())(
  "when concurrent batches fill the disk, the later ones fail with StoreFull and the earlier ones are kept",
  async () => {
    const disk = new SmallDisk(newLocation(), 24);
    onTestFinished(() => disk.remove());
    const store = await openStore(join(disk.path, "database"));
    disk.fillTo(2_000_000);
    const writes = Array.from({ length: 12 }, (_, number) => {
      const batch = store.newBatch();
      for (const key of keysOf(number)) batch.put(key, randomBytes(200));
      return store.write(batch, { sync: true, mayBeSplit: true }).catch(({ code }) => code as string);
    });
    const codes = await Promise.all(writes);
    const writtenCount = codes.indexOf("StoreFull");
    expect(writtenCount).toBeGreaterThan(0);
    expect(codes).toEqual(codes.map((_, number) => (number < writtenCount ? undefined : "StoreFull")));
    await store.close();
    disk.makeRoom();
    await store.open();
    expect(await countFound(store, writtenCount)).toBe(writtenCount * BATCH_KEYS);
  },
);

test("after a kill with batches in flight, the database has every acknowledged batch", async () => {
  const location = newLocation();
  const program = `
    import { RocksStore } from ${JSON.stringify(join(import.meta.dirname, "../../../../node/engine/rocksdb/rocksdb-store.ts"))};
    const store = new RocksStore(${JSON.stringify({ location, tuning: SMALL_TUNING })});
    await store.open();
    const writes = Array.from({ length: 8 }, (_, number) => {
      const batch = store.newBatch();
      for (let i = 0; i < ${BATCH_KEYS}; i++) batch.put(Buffer.from(number + " " + i), Buffer.alloc(200));
      return store.write(batch, { sync: true, mayBeSplit: true });
    });
    await writes[2];
    process.kill(process.pid, "SIGKILL");`;
  const child = spawn(process.execPath, ["--input-type=module", "--eval", program], { stdio: "inherit" });
  expect(await once(child, "exit")).toEqual([null, "SIGKILL"]);
  expect(await countFound(await openStore(location), 3)).toBe(3 * BATCH_KEYS);
});
