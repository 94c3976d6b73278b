import { expect, test, vi } from "vitest";
import { OperatingError } from "../../../../node/base/errors.ts";
import { generationRange, pageKey } from "../../../../node/engine/format/key-codec.ts";
import type { Transaction } from "../../../../node/engine/transaction.ts";
import { writeText } from "../../../contract/transaction.contract.ts";
import { EngineHarness, SLOT } from "../../../support/storage/engine-harness.ts";

const EVERYTHING = { gte: Buffer.alloc(1), lt: Buffer.alloc(9, 0xff) };

async function storedCount(harness: EngineHarness): Promise<number> {
  return (await harness.store.iterate(EVERYTHING).next(100_000)).length;
}

function writeTree(tx: Transaction, pageCount: number): number {
  const tree = tx.newTreeId();
  for (let page = 1; page <= pageCount; page++) tx.writePage(tree, page, Buffer.alloc(40));
  return tree;
}

test("the incremental deletion of a discarded tree resumes after a crash", async () => {
  const harness = await EngineHarness.open();
  const tree = await harness.run((tx) => writeTree(tx, 6000));
  await harness.engine.flusher.flushAll();
  const sizeBytes = harness.space.sizeBytes;
  await harness.run((tx) => tx.discardTree(tree));
  await harness.engine.flusher.flushAll();
  expect(await harness.engine.garbage.runRound(2)).toBe(false);
  const left = await storedCount(harness);
  expect(left).toBeGreaterThan(100);
  expect(left).toBeLessThan(5000);
  expect(harness.space.sizeBytes).toBeLessThan(sizeBytes);
  const next = await harness.crash();
  expect(next.space.keyCount).toBe(0);
  while (!(await next.engine.garbage.runRound()));
  // Only the slot record and the counters remain in the database.
  expect(await storedCount(next)).toBe(2);
  await next.close();
});

test("if only the collector has met a full disk, the next flush succeeds once there is room again", async () => {
  const harness = await EngineHarness.open();
  const { engine, store } = harness;
  const tree = await harness.run((tx) => writeTree(tx, 10));
  await engine.flusher.flushAll();
  await harness.run((tx) => tx.discardTree(tree));
  await engine.flusher.flushAll();
  store.faults.capacityBytes = 0;
  await expect(engine.garbage.runRound()).rejects.toMatchObject({ code: "StoreFull" });
  delete store.faults.capacityBytes;
  await harness.run((tx) => writeTree(tx, 1));
  await expect(engine.flusher.flushAll()).resolves.toBeUndefined();
  await harness.close();
});

test("pages of a tree that is discarded before its flush never reach the database", async () => {
  const harness = await EngineHarness.open();
  const tree = await harness.run((tx) => writeTree(tx, 6000));
  await harness.run((tx) => tx.discardTree(tree));
  await harness.engine.flusher.flushAll();
  // The database has only the tree's deletion mark, the slot record and the counters.
  expect(await storedCount(harness)).toBe(3);
  expect([harness.engine.stats.dirtyBytes, harness.engine.stats.cacheEntries]).toEqual([0, 0]);
  await harness.close();
});

test("FLUSHDB takes effect immediately, and the old records are deleted in the background", async () => {
  const harness = await EngineHarness.open();
  await harness.run((tx) => {
    for (let i = 0; i < 1000; i++) writeText(tx, `k${i}`, "x");
  });
  await harness.engine.flusher.flushAll();
  await harness.run((tx) => tx.flushAll());
  expect(harness.space.keyCount).toBe(0);
  await harness.run((tx) => writeText(tx, "new", "x"));
  await harness.engine.flusher.flushAll();
  while (!(await harness.engine.garbage.runRound()));
  expect(harness.engine.stats.cacheEntries).toBe(1);
  expect(await storedCount(harness)).toBe(3);
  await harness.close();
});

test("records of a FLUSHDB are deleted even if the garbage collector ran before the FLUSHDB was persisted", async () => {
  const harness = await EngineHarness.open();
  await harness.run((tx) => writeText(tx, "k", "x"));
  await harness.engine.flusher.flushAll();
  await harness.run((tx) => tx.flushAll());
  await harness.engine.garbage.runRound();
  await harness.engine.flusher.flushAll();
  while (!(await harness.engine.garbage.runRound()));
  // Only the slot record and the counters remain in the database.
  expect(await storedCount(harness)).toBe(2);
  await harness.close();
});

test("a replayed FLUSHDB leaks no records if its first batch was stored despite a disk-full error", async () => {
  const harness = await EngineHarness.open();
  const { engine, store, space } = harness;
  const write = () => harness.run((tx) => writeText(tx, "k", "x"));
  await write();
  await engine.flusher.flushAll();
  await harness.run((tx) => tx.flushAll());
  await write();
  store.faults.keepsRefused = true;
  store.faults.beforeWrite = () => Promise.reject(new OperatingError("StoreFull", "no room"));
  await expect(engine.flusher.flushAll()).rejects.toMatchObject({ code: "StoreFull" });
  store.faults.beforeWrite = async () => {};
  await engine.revert(space);
  await harness.run((tx) => tx.flushAll());
  await write();
  await engine.flusher.flushAll();
  while (!(await engine.garbage.runRound()));
  // The database has only the key's record, the slot record and the counters.
  expect(await storedCount(harness)).toBe(3);
  await harness.close();
});

test("garbage collection that fails on a closed database is retried after it reopens", async () => {
  const harness = await EngineHarness.open();
  harness.engine.garbage.start();
  await harness.run((tx) => writeText(tx, "k", "x"));
  await harness.engine.flusher.flushAll();
  await harness.run((tx) => tx.flushAll());
  await harness.engine.flusher.flushAll();
  await harness.store.close();
  await harness.clock.advanceAsync(1000);
  expect(harness.failures).toEqual([]);
  await harness.store.open();
  await harness.clock.advanceAsync(2000);
  expect(harness.engine.garbage.deletedCount).toBe(1);
  await harness.close();
});

test("500 small discarded trees are all deleted within two seconds", async () => {
  const harness = await EngineHarness.open();
  const trees = await harness.run((tx) => Array.from({ length: 500 }, () => writeTree(tx, 3)));
  await harness.engine.flusher.flushAll();
  await harness.run((tx) => {
    for (const tree of trees) tx.discardTree(tree);
  });
  await harness.engine.flusher.flushAll();
  harness.engine.garbage.start();
  await harness.clock.advanceAsync(1000);
  await harness.clock.advanceAsync(1000);
  expect(harness.engine.garbage.deletedCount).toBe(1500);
  expect(harness.space.sizeBytes).toBe(0);
  await harness.close();
});

test("deleting a large tree does not delay garbage collection in other slots", async () => {
  const harness = await EngineHarness.open();
  const { engine, space, store } = harness;
  const other = engine.openSlot({ ...SLOT, slot: 1 }, 2);
  const emptied = engine.openSlot({ ...SLOT, slot: 2 }, 3);
  const { generation } = emptied;
  const large = await harness.run((tx) => writeTree(tx, 10_000));
  const small = await harness.runOn(other, (tx) => writeTree(tx, 3));
  await harness.runOn(emptied, (tx) => writeText(tx, "k", "x"));
  await engine.flusher.flushAll();
  await harness.run((tx) => tx.discardTree(large));
  await harness.runOn(other, (tx) => tx.discardTree(small));
  await harness.runOn(emptied, (tx) => tx.flushAll());
  await engine.flusher.flushAll();
  const reads = vi.spyOn(store, "iterate");
  expect(await engine.garbage.runRound(2)).toBe(false);
  expect(other.sizeBytes).toBe(0);
  expect(await store.iterate(generationRange(generation)).next(1)).toEqual([]);
  while (!(await engine.garbage.runRound()));
  expect(space.sizeBytes).toBe(0);
  const starts = reads.mock.calls.map(([{ gte }]) => gte.toString("hex")).filter((gte) => gte.slice(16, 18) === "02");
  expect(new Set(starts).size).toBe(starts.length);
  await harness.close();
});

test("a slot's size returns to zero if its only tree is edited and then discarded before a flush", async () => {
  const harness = await EngineHarness.open();
  for (let round = 0; round < 20; round++) {
    const tree = await harness.run((tx) => writeTree(tx, 10));
    await harness.engine.flusher.flushAll();
    await harness.run((tx) => {
      for (const page of [1, 2, 11]) tx.writePage(tree, page, Buffer.alloc(100));
      tx.deletePage(tree, 3);
    });
    await harness.run((tx) => tx.discardTree(tree));
    await harness.engine.flusher.flushAll();
    while (!(await harness.engine.garbage.runRound()));
    expect(harness.space.sizeBytes).toBe(0);
  }
  await harness.engine.flusher.flushAll();
  const next = await harness.crash();
  expect(next.space.sizeBytes).toBe(0);
  await next.close();
});

test("a crash during the deletion of a tree keeps the slot's size correct and leaks no page", async () => {
  const harness = await EngineHarness.open();
  const write = vi.spyOn(harness.store, "write");
  const tree = await harness.run((tx) => writeTree(tx, 6000));
  await harness.run((tx) => writeText(tx, "k", "x"));
  await harness.engine.flusher.flushAll();
  await harness.run((tx) => tx.discardTree(tree));
  await harness.engine.flusher.flushAll();
  write.mockClear();
  expect(await harness.engine.garbage.runRound(2)).toBe(false);
  // Every batch must be synced. Otherwise a power cut could keep a later batch and lose an earlier one.
  expect(write.mock.calls.map(([, { sync }]) => sync)).not.toContain(false);
  const left = harness.space.sizeBytes;
  const next = await harness.crash();
  expect(next.space.sizeBytes).toBe(left);
  while (!(await next.engine.garbage.runRound()));
  expect(next.space.sizeBytes).toBeLessThan(100);
  expect(next.space.sizeBytes).toBeGreaterThan(0);
  await next.close();
});

test.each([
  [4, 0],
  [10, 1],
])(
  "a dropped slot is deleted completely, and compacted only if it was large: %i pages, %i compactions",
  async (pageCount, compactCount) => {
    const harness = await EngineHarness.open();
    const { engine, space, store } = harness;
    await harness.run((tx) => writeText(tx, "k", "x"));
    await engine.flusher.flushAll();
    const batch = store.newBatch();
    for (let page = 1; page <= pageCount; page++)
      batch.put(pageKey(space.generation, 1, page), Buffer.alloc(1_500_000));
    await store.write(batch, { sync: true });
    const compact = vi.spyOn(store, "compact");
    await engine.dropSlot(space.table, space.slot);
    while (!(await engine.garbage.runRound()));
    const range = generationRange(space.generation);
    expect((await store.iterate(range).next(1)).length).toBe(0);
    expect(compact.mock.calls).toEqual(new Array(compactCount).fill([range]));
    await harness.close();
  },
);

test("obsolete data that blocks an incoming snapshot is deleted before older garbage", async () => {
  const harness = await EngineHarness.open();
  const { garbage, incoming } = harness.engine;
  const drop = async (pageCount: number): Promise<number> => {
    const generation = await incoming.create(undefined);
    const batch = harness.store.newBatch();
    for (let page = 1; page <= pageCount; page++) batch.put(pageKey(generation, 1, page), Buffer.alloc(8));
    await harness.store.write(batch, { sync: true });
    await incoming.discard(generation);
    return generation;
  };
  await drop(6000);
  await garbage.runRound(1);
  garbage.noteObsolete(harness.space, { generation: await drop(1500), sizeBytes: 2 ** 30 });
  await garbage.runRound(1);
  expect(garbage.hasObsolete(harness.space)).toBe(true);
  await garbage.runRound(1);
  expect(garbage.hasObsolete(harness.space)).toBe(false);
  await garbage.runRound();
  expect(garbage.deletedCount).toBe(7500);
  await harness.close();
});
