import { randomBytes } from "node:crypto";
import { cpSync, mkdirSync, readdirSync, statSync, symlinkSync } from "node:fs";
import { basename, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { blobCompactionBytes } from "../../../../node/engine/rocksdb/blob-files.ts";
import { RocksStore } from "../../../../node/engine/rocksdb/rocksdb-store.ts";
import type { RocksTuning } from "../../../../node/engine/rocksdb/tuning.ts";
import { ALL_KEYS } from "../../../../node/storage/conversion.ts";
import { describeStore } from "../../../contract/store.contract.ts";
import { canMount, SmallDisk } from "../../../support/limits/small-disk.ts";
import { filesIn, flipBit, putAll, SMALL_TUNING } from "../../../support/storage/disk-stores.ts";
import { makeSuiteFolder } from "../../../support/temporary-folder.ts";

const root = makeSuiteFolder();
let count = 0;

const newLocation = () => join(root, String(count++));
const keyOf = (i: number) => Buffer.from(`key ${String(i).padStart(6, "0")}`);
const entries = (from: number, length: number, valueBytes: number) =>
  Array.from({ length }, (_, i) => [keyOf(from + i), randomBytes(valueBytes)] as const);

async function opened(location: string, tuning: RocksTuning = SMALL_TUNING) {
  const store = new RocksStore({ location, tuning });
  await store.open();
  onTestFinished(() => store.close().catch(() => undefined));
  return store;
}

describeStore("RocksStore", async () => new RocksStore({ location: newLocation(), tuning: SMALL_TUNING }));

test("after a crash, RocksDB moves its write-ahead log and its manifest to new files, so it trusts no earlier sync", async () => {
  const [location, crashed] = [newLocation(), newLocation()];
  await putAll(await opened(location), [[keyOf(0), Buffer.from("logged")]]);
  cpSync(location, crashed, { recursive: true });
  const appended = readdirSync(crashed).filter((name) => /^(\d+\.log|MANIFEST-\d+)$/.test(name));
  expect(appended).toHaveLength(2);
  await opened(crashed);
  // RocksDB keeps the old log for a while. The start after a second crash must not need it.
  const again = newLocation();
  cpSync(crashed, again, { recursive: true, filter: (path) => !appended.includes(basename(path)) });
  expect((await opened(again)).getSync(keyOf(0))).toEqual(Buffer.from("logged"));
});

test.runIf(canMount())(
  "after a disk-full error, RocksDB refuses writes until it is reopened, and keeps all acknowledged writes",
  async () => {
    const disk = new SmallDisk(newLocation(), 24);
    onTestFinished(() => disk.remove());
    const store = await opened(join(disk.path, "database"));
    for (let round = 0; round < 3; round++) {
      await putAll(store, [[keyOf(round), Buffer.from("before")]]);
      disk.fillTo(0);
      await expect(putAll(store, entries(100, 1, 8_000_000))).rejects.toMatchObject({ code: "StoreFull" });
      await expect(putAll(store, entries(101, 1, 1))).rejects.toMatchObject({ code: "StoreFull" });
      expect(store.getSync(keyOf(round))).toEqual(Buffer.from("before"));
      await store.close();
      disk.makeRoom();
      await store.open();
      for (let i = 0; i <= round; i++) expect(store.getSync(keyOf(i))).toEqual(Buffer.from("before"));
      expect(store.getSync(keyOf(101))).toBeUndefined();
    }
  },
);

test.runIf(canMount())("closing a database on a full disk keeps its files if its directory is a link", async () => {
  const disk = new SmallDisk(newLocation(), 24);
  onTestFinished(() => disk.remove());
  const link = newLocation();
  mkdirSync(join(disk.path, "database"));
  symlinkSync(join(disk.path, "database"), link);
  const store = await opened(link);
  await putAll(store, [[keyOf(0), Buffer.from("before")]]);
  disk.fillTo(0);
  await expect(putAll(store, entries(100, 1, 8_000_000))).rejects.toMatchObject({ code: "StoreFull" });
  await store.close();
  disk.makeRoom();
  await store.open();
  expect(store.getSync(keyOf(0))).toEqual(Buffer.from("before"));
});

test.runIf(canMount())("a compaction that fills the disk fails with StoreFull and loses no data", async () => {
  const disk = new SmallDisk(newLocation(), 32);
  onTestFinished(() => disk.remove());
  const store = await opened(join(disk.path, "database"));
  const written = entries(0, 6000, 500);
  for (const half of [0, 1]) {
    await putAll(
      store,
      written.filter((_, i) => i % 2 === half),
    );
    await store.close();
    await store.open();
  }
  disk.fillTo(300_000);
  await expect(store.compact(ALL_KEYS)).rejects.toMatchObject({ code: "StoreFull" });
  disk.makeRoom();
  await store.close();
  await store.open();
  await putAll(store, entries(7000, 1, 1));
  expect(await store.getMany(written.map(([key]) => key))).toEqual(written.map(([, value]) => value));
});

test("the disk space reserved for compaction suffices even if the oldest blob file holds nearly all data", async () => {
  const location = newLocation();
  const store = await opened(location, { ...SMALL_TUNING, memtableBytes: 64 * 1024 * 1024 });
  for (const [at, length] of [1000, 1, 1, 1].entries()) {
    await putAll(store, entries(1000 * at, length, 4096));
    await store.compact({ gte: keyOf(1000 * at), lt: keyOf(1000 * at + 1) });
  }
  const before = filesIn(location, /\.blob$/);
  const reservedBytes = blobCompactionBytes(await store.fileUse());
  await putAll(store, [...entries(0, 1, 1), ...entries(9000, 1, 1)]);
  await store.compact(ALL_KEYS);
  const written = filesIn(location, /\.blob$/).filter((path) => !before.includes(path));
  const writtenBytes = written.reduce((sum, path) => sum + statSync(path).size, 0);
  expect(writtenBytes).toBeGreaterThan(4_000_000);
  expect(reservedBytes / writtenBytes).toBeCloseTo(1, 1);
});

test("approximateSize estimates the bytes that a key range occupies on disk", async () => {
  const store = await opened(newLocation());
  await putAll(store, entries(0, 8000, 500));
  await store.compact(ALL_KEYS);
  expect((await store.approximateSize({ gte: keyOf(0), lt: keyOf(2000) })) / 1_000_000).toBeCloseTo(1, 0);
});

test("the store asks to be reopened once when its SST indexes exceed their memory budget", async () => {
  const store = await opened(newLocation(), { ...SMALL_TUNING, indexBytes: 30_000 });
  expect(await store.indexUse()).toMatchObject({ needsReopening: false });
  await putAll(store, entries(0, 12_000, 500));
  await store.compact(ALL_KEYS);
  expect(await store.indexUse()).toMatchObject({ needsReopening: true });
  await store.close();
  await store.open();
  const { presentBytes, needsReopening } = await store.indexUse();
  expect([presentBytes > 30_000, needsReopening]).toEqual([true, false]);
});

test("a database that is short of memory first halves its Bloom filters, and then disables them", async () => {
  const location = newLocation();
  const useWithin = async (indexBytes: number, work?: (store: RocksStore) => Promise<void>) => {
    const store = await opened(location, { ...SMALL_TUNING, indexBytes });
    await work?.(store);
    expect(store.getSync(keyOf(7))).toHaveLength(20);
    const use = await store.indexUse();
    await store.close();
    return use;
  };
  const { fullBytes } = await useWithin(1e6, async (store) => {
    await putAll(store, entries(0, 40_000, 20));
    await store.compactAll(true);
  });
  const without = await useWithin(0.8 * fullBytes);
  expect(without).toMatchObject({ hasFilters: false, needsReopening: false });
  expect(without.presentBytes).toBeLessThan(0.3 * fullBytes);
  expect(without.fullBytes).toBeGreaterThan(0.85 * fullBytes);
  await useWithin(1.05 * fullBytes, (store) => store.compactAll(true));
  expect(await useWithin(0.8 * fullBytes)).toMatchObject({ hasFilters: true, needsReopening: false });
});

test.each([
  ["SST", /\.sst$/, 250],
  ["blob", /\.blob$/, 2500],
])("a full compaction converts %s files from lz4 to zstd and back", async (_, pattern, size) => {
  const location = newLocation();
  // LZ4 cannot compress random hex digits, while zstd halves their size.
  const written = entries(0, 200, size).map(([key, value]) => [key, Buffer.from(value.toString("hex"))] as const);
  const shares: number[] = [];
  for (const compression of ["lz4", "zstd", "lz4"] as const) {
    const store = await opened(location, { ...SMALL_TUNING, compression });
    if (shares.length === 0) await putAll(store, written);
    expect(written.every(([key, value]) => store.getSync(key)?.equals(value))).toBe(true);
    await store.compactAll(true);
    await store.close();
    shares.push(filesIn(location, pattern).reduce((sum, path) => sum + statSync(path).size, 0) / (400 * size));
  }
  expect(shares.map((share) => Math.round(2 * share) / 2)).toEqual([1, 0.5, 1]);
});

test("corruption found by a compaction stops writes, but the intact data stays readable after reopening", async () => {
  const location = newLocation();
  const store = await opened(location);
  await putAll(store, entries(0, 1000, 500));
  await store.close();
  flipBit(filesIn(location, /\.sst$/)[0] as string, 200_000);
  await store.open();
  await putAll(store, [...entries(0, 1, 1), ...entries(999, 1, 1)]);
  await expect(store.compact(ALL_KEYS)).rejects.toMatchObject({ code: "StoreCorrupt" });
  await expect(putAll(store, entries(0, 1, 1))).rejects.toMatchObject({ code: "StoreCorrupt" });
  expect(store.getSync(keyOf(1))).toHaveLength(500);
  await store.close();
  await store.open();
  expect([0, 1].map((i) => store.getSync(keyOf(i))?.length)).toEqual([1, 500]);
});

test("keys that are written after flushMemtable go into another SST file", async () => {
  const location = newLocation();
  const store = await opened(location);
  for (const count of [1, 2]) {
    await putAll(store, entries(count, 1, 10));
    await store.flushMemtable();
    expect(filesIn(location, /\.sst$/)).toHaveLength(count);
  }
});

test("an iterator with read-ahead returns exactly the entries of its range", async () => {
  const store = await opened(newLocation());
  const written = entries(0, 2000, 500);
  await putAll(store, written);
  await store.flushMemtable();
  const iterator = store.iterate({ gte: keyOf(100), lt: keyOf(1900), readAheadBytes: 64 * 1024 });
  const read = await iterator.next(written.length);
  await iterator.close();
  expect(read.map(({ value }) => value.toString("hex"))).toEqual(
    written.slice(100, 1900).map(([, value]) => value.toString("hex")),
  );
});
