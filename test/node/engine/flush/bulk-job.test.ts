/** Tests flushes without the database's log. test/sim/engine/bulk-mutants.ts has a bug for each trap. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { OperatingError } from "../../../../node/base/errors.ts";
import type { EngineDeps } from "../../../../node/engine/engine.ts";
import type { Transaction } from "../../../../node/engine/transaction.ts";
import { budget } from "../../../support/random-budget.ts";
import { EngineHarness, SLOT } from "../../../support/storage/engine-harness.ts";
import { event, Scenario } from "../../../support/storage/engine-scenario.ts";
import { MemoryStore } from "../../../support/storage/memory-store.ts";
import { lookUp, replace, SIZES, sizeOf } from "../../../support/storage/swept-slot.ts";

const SLOTS = [0, 1, 2, 3];
const KEY_COUNT = 20;
const noRoom = () => Promise.reject(new OperatingError("StoreFull", "no room"));

/** Opens four slots whose dirty records together fill most of a memtable. */
async function openDirty(deps: Partial<EngineDeps> = {}, memtableBytes = 18_000) {
  const harness = await EngineHarness.open({ store: new MemoryStore({ memtableBytes }), deps });
  const spaces = SLOTS.map((slot) => harness.engine.openSlot({ ...SLOT, slot }, 1));
  for (const space of spaces)
    for (let i = 0; i < KEY_COUNT; i++) await harness.runOn(space, (tx) => replace(tx, `k${i}`));
  const durableIndexes = () => spaces.map((space) => harness.engine.durableIndex(space));
  return { harness, engine: harness.engine, store: harness.store, spaces, durableIndexes };
}

test("a job that fills a memtable is written in bulk, and its slots count as flushed only at its end", async () => {
  const { engine, store, durableIndexes } = await openDirty();
  let before: number[] = [];
  store.faults.beforeBulkEnd = async () => {
    await nextTurn();
    before = durableIndexes();
  };
  await engine.flusher.flushAll();
  expect(before, "settled early").toEqual([0, 0, 0, 0]);
  expect([store.bulkCount, durableIndexes(), engine.stats.dirtyBytes]).toEqual([1, SLOTS.map(() => KEY_COUNT), 0]);
});

test.each([
  ["is small", {}, 40_000],
  ["meets a low disk", { isDiskLow: () => true }, 18_000],
])("a job that %s keeps the database's log", async (_, deps, memtableBytes) => {
  const { engine, store, durableIndexes } = await openDirty(deps, memtableBytes);
  await engine.flusher.flushAll();
  expect([store.bulkCount, durableIndexes()], "needless bulk").toEqual([0, SLOTS.map(() => KEY_COUNT)]);
});

test("no batch is written before the binlog is durable", async () => {
  const events: string[] = [];
  const syncExecuted = () => nextTurn().then(() => void events.push("log"));
  const { engine, store } = await openDirty({ log: { syncExecuted } });
  store.faults.beforeWrite = async () => void events.push("batch");
  await engine.flusher.flushAll();
  expect(events, "ahead of the log").toEqual(["log", ...SLOTS.map(() => "batch")]);
});

test("a power cut during a job leaves each slot before or after it", async () => {
  const { harness, engine, store } = await openDirty();
  store.faults.beforeBulkEnd = async () => {
    const restarted = await EngineHarness.open({ store: store.copy() });
    const spaces = SLOTS.map((slot) => restarted.engine.openSlot({ ...SLOT, slot }, 1));
    const sizes = await Promise.all(spaces.map((space) => restarted.runOn(space, (tx) => sizeOf(tx, "k19"))));
    expect(sizes).toEqual([100, 100, undefined, undefined]);
    expect(spaces.map(({ appliedIndex }) => appliedIndex)).toEqual([KEY_COUNT, KEY_COUNT, 0, 0]);
  };
  await engine.flusher.flushAll();
  expect([store.bulkCount, harness.failures]).toEqual([1, []]);
});

test.each([
  ["a full disk", noRoom],
  ["damage", () => Promise.reject(new OperatingError("StoreCorrupt", "damaged"))],
])("after %s has failed a job, a slot that is rolled back sees exactly its stored entries", async (_, fail) => {
  const { harness, engine, store, spaces } = await openDirty({ onUnwritable: () => {} });
  Object.assign(store.faults, { beforeBulkEnd: fail, keepsRefused: true });
  await expect(engine.flusher.flushAll()).rejects.toThrow();
  const found: unknown[] = [];
  for (const space of spaces) {
    await engine.revert(space);
    found.push([space.appliedIndex, await harness.runOn(space, (tx) => sizeOf(tx, "k0"))]);
  }
  const [kept, lost] = [
    [KEY_COUNT, 100],
    [0, undefined],
  ];
  expect(found, "unsaved batch").toEqual([kept, kept, lost, lost]);
});

test("a job that finds the disk too full to reopen the database loses nothing once there is room", async () => {
  const { harness, engine, store, durableIndexes } = await openDirty();
  Object.assign(store.faults, { beforeBulkEnd: noRoom, beforeOpen: noRoom });
  await expect(engine.flusher.flushAll()).rejects.toMatchObject({ code: "StoreFull" });
  expect(durableIndexes()).toEqual([0, 0, 0, 0]);
  delete store.faults.beforeBulkEnd;
  delete store.faults.beforeOpen;
  await engine.flusher.flushAll();
  store.losePower();
  const { engine: restarted } = await harness.crash();
  expect(restarted.storedSlots().map(({ record }) => record.keyCount)).toEqual(SLOTS.map(() => KEY_COUNT));
});

test.each<[string, (tx: Transaction) => void]>([
  ["tree", (tx) => lookUp(tx, "tree", "header").delete(tx)],
  ["generation", (tx) => tx.flushAll()],
])("the collector spares a %s whose mark a failed job has shown", async (_, drop) => {
  const { harness, engine, store, spaces } = await openDirty({}, 64);
  const [space = harness.space] = spaces;
  await harness.runOn(space, (tx) => replace(tx, "tree", { sizeBytes: SIZES.tree }));
  await engine.flusher.flushAll();
  await harness.runOn(space, drop);
  await harness.runOn(space, (tx) => replace(tx, "other"));
  space.mayHaveDroppedTrees = true;
  const [isRead, isReopened] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const iterate = store.iterate.bind(store);
  let collecting: Promise<unknown> | undefined;
  store.faults.beforeBulkEnd = () => {
    // The collector reads a mark now, and continues only after the failure.
    store.iterate = (range) => {
      const iterator = iterate(range);
      const next = async (count: number) => {
        const entries = await iterator.next(count);
        if (entries.length > 0) isRead.resolve();
        if (entries.length > 0) await isReopened.promise;
        return entries;
      };
      return { ...iterator, next };
    };
    collecting = engine.garbage.runRound();
    return isRead.promise.then(noRoom);
  };
  await expect(engine.flusher.flushAll()).rejects.toMatchObject({ code: "StoreFull" });
  isReopened.resolve();
  await collecting;
  await engine.revert(space);
  const size = await harness.runOn(space, (tx) => sizeOf(tx, "tree"));
  expect([size, engine.garbage.deletedCount], "collected too early").toEqual([SIZES.tree, 0]);
});

test("the node stops if the database cannot be reopened after a failed job", async () => {
  const { harness, engine, store } = await openDirty({ onUnwritable: () => {} });
  const damage = new OperatingError("StoreUnreadable", "damaged");
  Object.assign(store.faults, {
    beforeBulkEnd: () => Promise.reject(damage),
    beforeOpen: () => Promise.reject(damage),
  });
  await expect(engine.flusher.flushAll()).rejects.toThrow();
  expect(harness.failures, "hangs").toEqual([damage]);
});

test("jobs stay small while background work takes a step between them", async () => {
  const { engine, store } = await openDirty();
  await engine.lock.runStep(async () => {});
  await engine.flusher.flushAll();
  expect(store.bulkCount, "needless bulk").toBe(0);
});

test("with bulk jobs, the engine matches a model through refused batches, rollbacks and crashes", async () => {
  let bulkCount = 0;
  await fc.assert(
    fc.property(fc.array(event, { maxLength: 40, size: "max" }), async (events) => {
      const slowly = () => nextTurn().then(nextTurn);
      const store = new MemoryStore({ memtableBytes: 256, beforeWrite: slowly, beforeBulkEnd: slowly });
      const scenario = new Scenario(await EngineHarness.open({ store }), () => scenario.harness.crash());
      for (const each of events) await scenario.play(each);
      await scenario.harness.close();
      bulkCount += store.bulkCount;
    }),
    { numRuns: budget(40) },
  );
  expect(bulkCount).toBeGreaterThan(20);
});
