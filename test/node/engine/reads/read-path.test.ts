import { expect, test } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { OperatingError } from "../../../../node/base/errors.ts";
import { TimeAccount } from "../../../../node/base/time/time-account.ts";
import { DirtyTracker } from "../../../../node/engine/cache/dirty-tracker.ts";
import { RecordCache } from "../../../../node/engine/cache/record-cache.ts";
import { Slab } from "../../../../node/engine/cache/slab.ts";
import { engineOptions } from "../../../../node/engine/engine-options.ts";
import { ReadPath } from "../../../../node/engine/reads/read-path.ts";
import { readText, scanAll, writeText } from "../../../contract/transaction.contract.ts";
import { EngineHarness } from "../../../support/storage/engine-harness.ts";

function readPathOver({ store, clock }: EngineHarness): { reads: ReadPath; dirty: DirtyTracker } {
  const slab = new Slab(64 * 1024);
  const dirty = new DirtyTracker(slab);
  const cache = new RecordCache(engineOptions(1024 * 1024), { slab, dirty, spaces: new Map() });
  const fatal = (error: unknown) => expect.unreachable(String(error));
  return {
    reads: new ReadPath({ poolReads: 1 }, { store, clock, account: new TimeAccount(clock), cache, fatal }),
    dirty,
  };
}

test("a slot's flush stays postponed after a scan's read, however long the read took", async () => {
  const harness = await EngineHarness.open();
  await harness.run((tx) => writeText(tx, "a", "1"));
  await harness.engine.flusher.flushAll();
  const { reads, dirty } = readPathOver(harness);
  harness.store.faults.delayRead = async () => {
    dirty.tick += 5;
  };
  await reads.loadRange({ space: harness.space, keyspace: 0, fromHash: 0 }, 10);
  expect(harness.space.holdUntilTick).toBeGreaterThan(dirty.tick);
});

test("a scan completes if the database is reopened after a disk-full error during its read", async () => {
  const before = await EngineHarness.open();
  await before.run((tx) => writeText(tx, "a", "1"));
  await before.engine.flusher.flushAll();
  const harness = await before.crash();
  const { store, engine, failures } = harness;
  const gate = Promise.withResolvers<void>();
  store.faults.delayRead = () => gate.promise;
  const scan = harness.run((tx) => scanAll(tx).length);
  await harness.run((tx) => writeText(tx, "b", "2"));
  // Stop delaying new reads, because reopening the database reads too. The scan's read stays blocked.
  delete store.faults.delayRead;
  store.faults.beforeWrite = () => Promise.reject(new OperatingError("StoreFull", "no room"));
  await expect(engine.flusher.flushAll()).rejects.toMatchObject({ code: "StoreFull" });
  store.faults.beforeWrite = async () => {};
  await engine.flusher.flushAll();
  gate.resolve();
  expect([await scan, failures]).toEqual([2, []]);
  await harness.close();
});

test.each([
  ["the page cache", 10, { alone: 0, together: 0 }],
  ["a local SSD", 100, { alone: 0, together: 16 }],
  ["a cloud disk", 1000, { alone: 20, together: 20 }],
])("reads go to the thread pool only when that is faster: %s", async (_, latencyUs, expected) => {
  const harness = await EngineHarness.open();
  const { reads } = readPathOver(harness);
  harness.slowReads(latencyUs);
  for (let i = 0; i < 50; i++) reads.readSync({ space: harness.space, databaseKey: Buffer.of(i) }, "command");
  const counts = { alone: 0, together: 0 };
  for (let i = 0; i < 20; i++, await nextTurn()) if (reads.shouldMiss(false)) counts.alone++;
  for (let i = 0; i < 20; i++) if (reads.shouldMiss(false)) counts.together++;
  expect(counts).toEqual(expected);
});

test("a command stops blocking after 20 ms, even if only one of its reads in 40 waits for the disk", async () => {
  const harness = await EngineHarness.open();
  const { reads } = readPathOver(harness);
  for (let i = 0; i < 5000 && !reads.shouldMiss(false); i++) {
    harness.slowReads(i % 40 === 0 ? 2000 : 0);
    reads.readSync({ space: harness.space, databaseKey: Buffer.of(i) }, "command");
  }
  expect(harness.clock.monotonicMs()).toBe(20);
});

test("a scan that expects 1,000 records loads them all at its first cache miss", async () => {
  const first = await EngineHarness.open();
  await first.run((tx) => {
    for (let i = 0; i < 1000; i++) writeText(tx, `key ${i}`, "x");
  });
  await first.engine.flusher.flushAll();
  const harness = await first.crash();
  expect(await harness.run((tx) => tx.scanRecords(0, () => true, 1000))).toBe(-1);
  expect(harness.missCount).toBe(1);
});

test("a record from the thread pool counts as one miss and no hit, also if it was read ahead", async () => {
  const first = await EngineHarness.open();
  for (const key of ["a", "b"]) await first.run((tx) => writeText(tx, key, "1"));
  const harness = await first.restartOnRemoteDisk();
  const { hits, misses } = harness.engine.measureCacheUse();
  harness.engine.readAhead({
    space: harness.space,
    database: 0,
    key: { buf: Buffer.from("b"), start: 0, end: 1 },
    need: "value",
  });
  for (const key of ["a", "b", "a"]) await harness.run((tx) => readText(tx, key));
  expect(harness.engine.measureCacheUse()).toEqual({ hits: hits + 1, misses: misses + 2 });
  harness.engine.readAhead({
    space: harness.space,
    database: 0,
    key: { buf: Buffer.from("c"), start: 0, end: 1 },
    need: "value",
  });
  while (harness.engine.measureCacheUse().misses < misses + 3) await nextTurn();
  await harness.run((tx) => readText(tx, "a"));
  expect(harness.engine.measureCacheUse().hits).toBe(hits + 2);
});
