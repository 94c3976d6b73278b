import { expect, test, vi } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { OperatingError } from "../../../../node/base/errors.ts";
import { indexStateKey, wholeIndexRange } from "../../../../node/engine/format/key-codec.ts";
import { TURN } from "../../../../node/engine/ordered/index-builder.ts";
import { deleteText, scanInOrder, writeText } from "../../../contract/transaction.contract.ts";
import { EngineHarness, type EngineHarnessOptions, SLOT } from "../../../support/storage/engine-harness.ts";
import { checkStoredIndex } from "../../../support/storage/stored-index.ts";

async function openWith(count: number, options: EngineHarnessOptions = {}): Promise<EngineHarness> {
  const harness = await EngineHarness.open(options);
  await harness.run((tx) => {
    for (let i = 0; i < count; i++) writeText(tx, `k${i}`, "v");
  });
  await harness.engine.flusher.flushAll();
  return harness;
}

/** Flushes the index's state, and then runs the index builder until it has no more work. */
async function settle({ engine }: EngineHarness): Promise<void> {
  await engine.flusher.flushAll();
  while (!(await engine.indexBuilder.runRound()));
}

async function takeOneTurn({ engine }: EngineHarness): Promise<void> {
  await engine.indexBuilder.runRound(1);
}

test("the ordered index of an empty slot is ready immediately, without a flush", async () => {
  const harness = await EngineHarness.open();
  harness.engine.indexes.set(harness.space, true);
  expect([harness.space.hasKeyIndex, harness.space.indexedShare]).toEqual([true, 1]);
  await settle(harness);
  expect(harness.engine.stats.flushes).toBe(0);
});

test("the ordered index is stored as in the documented example", async () => {
  const harness = await EngineHarness.open();
  const { engine, store, space } = harness;
  engine.indexes.set(space, true);
  await harness.run((tx) => [writeText(tx, "ab", "v"), writeText(tx, "ac", "v")]);
  await engine.flusher.flushAll();
  const u64 = (value: number) => `${value}`.padStart(16, "0");
  const entries = await store.iterate({ gte: wholeIndexRange(1).gte, lt: Buffer.of(1) }).next(9);
  expect(entries.map(({ key, value }) => `${key.toString("hex")} ${value.toString("hex")}`)).toEqual([
    `${u64(1)}06${u64(1)}000000006163 01000600000000616201050163`,
    `${u64(1)}07 02${u64(1)}${u64(2)}${u64(2)}00000001${u64(1)}${u64(2)}`,
  ]);
});

test("an index build resumes from its last progress after a power cut", async () => {
  const count = TURN.entryCount + 1000;
  const first = await openWith(count);
  const { sizeBytes } = first.space;
  first.engine.indexes.set(first.space, true);
  expect(await first.engine.indexBuilder.runRound()).toBe(true);
  expect(first.space.indexedShare).toBe(0);
  await first.engine.flusher.flushAll();
  await takeOneTurn(first);
  expect(first.space.indexedShare).toBeCloseTo(TURN.entryCount / count, 1);
  first.store.losePower();
  const next = await first.crash();
  expect([next.space.hasKeyIndex, next.space.indexedShare]).toEqual([false, first.space.indexedShare]);
  await takeOneTurn(next);
  expect(await checkStoredIndex(next.store, SLOT)).toEqual({ phase: "complete", entryCount: count });
  expect([next.space.hasKeyIndex, next.space.sizeBytes]).toEqual([true, sizeBytes]);
});

test("a running engine builds the index without waiting for the slot's age-based flush", async () => {
  const harness = await openWith(10, { engine: { ageTicks: 1000 } });
  harness.engine.start();
  harness.engine.indexes.set(harness.space, true);
  for (let tick = 0; tick < 100 && !harness.space.hasKeyIndex; tick++) {
    harness.clock.advance(250);
    await nextTurn();
  }
  expect(harness.space.hasKeyIndex).toBe(true);
  await harness.close();
});

test("an index that was briefly disabled is deleted and then rebuilt", async () => {
  const harness = await openWith(2);
  const { engine, space, store } = harness;
  engine.indexes.set(space, true);
  await settle(harness);
  engine.indexes.set(space, false);
  await harness.run((tx) => [deleteText(tx, "k0"), writeText(tx, "new", "v")]);
  engine.indexes.set(space, true);
  expect(space.hasKeyIndex).toBe(false);
  await settle(harness);
  expect([space.hasKeyIndex, await checkStoredIndex(store, SLOT)]).toEqual([false, { phase: "none", entryCount: 0 }]);
  await settle(harness);
  expect(await harness.run((tx) => scanInOrder(tx))).toEqual(["k1 1 0", "new 1 0"]);
});

test("an index is discarded if a release without index support has flushed the slot", async () => {
  const first = await openWith(2);
  first.engine.indexes.set(first.space, true);
  await settle(first);
  first.engine.indexes.forget(first.space);
  first.space.isIndexWanted = undefined;
  await first.run((tx) => [deleteText(tx, "k0"), writeText(tx, "new", "v")]);
  await first.engine.flusher.flushAll();
  const next = await first.crash();
  expect(next.space.hasKeyIndex).toBe(false);
  await settle(next);
  expect(await checkStoredIndex(next.store, SLOT)).toEqual({ phase: "none", entryCount: 0 });
});

test("an index is rebuilt if its stored state cannot be read", async () => {
  const first = await openWith(2);
  first.engine.indexes.set(first.space, true);
  await settle(first);
  const next = await first.crash();
  vi.spyOn(next.store, "getSync").mockImplementationOnce(() => {
    throw new OperatingError("StoreUnreadable", "input/output error");
  });
  next.engine.indexes.set(next.space, true);
  expect(next.space.hasKeyIndex).toBe(false);
  await settle(next);
  await settle(next);
  expect(await checkStoredIndex(next.store, SLOT)).toEqual({ phase: "complete", entryCount: 2 });
});

test("a key that is deleted during a flush leaves the stored index with the next flush", async () => {
  const harness = await EngineHarness.open();
  const { engine, store, space } = harness;
  engine.indexes.set(space, true);
  await harness.run((tx) => writeText(tx, "k", "v"));
  store.faults.beforeWrite = () => harness.run((tx) => deleteText(tx, "k"));
  await engine.flusher.flushAll();
  expect(await harness.run((tx) => scanInOrder(tx))).toEqual([]);
  await engine.flusher.flushAll();
  expect(await checkStoredIndex(store, SLOT)).toEqual({ phase: "complete", entryCount: 0 });
});

test("an index that is disabled while its first flush is pending is deleted after that flush", async () => {
  let ceiling = 0;
  const harness = await EngineHarness.open({ engine: { ageTicks: 0 }, deps: { ceilingOf: () => ceiling } });
  const { engine, store, space, clock } = harness;
  engine.indexes.set(space, true);
  await harness.run((tx) => writeText(tx, "k", "v"));
  engine.flusher.start();
  clock.advance(250);
  while (space.frozen === undefined) await nextTurn();
  engine.indexes.set(space, false);
  ceiling = Number.POSITIVE_INFINITY;
  await settle(harness);
  expect(await checkStoredIndex(store, SLOT)).toEqual({ phase: "none", entryCount: 0 });
  await harness.close();
});

test("the index ignores the entries of a rolled-back batch that was stored despite a disk-full error", async () => {
  const harness = await EngineHarness.open();
  const { engine, store, space } = harness;
  engine.indexes.set(space, true);
  await harness.run((tx) => writeText(tx, "gone", "v"));
  store.faults.keepsRefused = true;
  store.faults.beforeWrite = () => Promise.reject(new OperatingError("StoreFull", "no room"));
  await expect(engine.flusher.flushAll()).rejects.toMatchObject({ code: "StoreFull" });
  store.faults.beforeWrite = async () => {};
  for (let i = 0; i < 2; i++) await engine.revert(space);
  engine.indexes.set(space, false);
  await harness.run((tx) => writeText(tx, "gone", "v"));
  await harness.run((tx) => [deleteText(tx, "gone"), writeText(tx, "kept", "v")]);
  engine.indexes.set(space, true);
  await settle(harness);
  await settle(harness);
  expect(await harness.run((tx) => scanInOrder(tx))).toEqual(["kept 1 0"]);
});

test("a key that is deleted and flushed during a build step does not end up in the index", async () => {
  const harness = await openWith(1);
  const { engine, store, space } = harness;
  engine.indexes.set(space, true);
  let flushing: Promise<void> | undefined;
  store.faults.delayRead = async () => {
    await harness.run((tx) => deleteText(tx, "k0"));
    flushing = engine.flusher.flushAll();
    for (let turn = 0; turn < 10; turn++) await nextTurn();
    store.faults.delayRead = async () => {};
  };
  await settle(harness);
  await flushing;
  expect(await checkStoredIndex(store, SLOT)).toEqual({ phase: "complete", entryCount: 0 });
});

test("low disk space pauses an index build, but not the deletion of an index", async () => {
  let isLow = true;
  const harness = await openWith(2, { deps: { isDiskLow: () => isLow } });
  const { engine, space, store } = harness;
  engine.indexes.set(space, true);
  await settle(harness);
  expect(await checkStoredIndex(store, SLOT)).toEqual({ phase: "building", entryCount: 0 });
  isLow = false;
  await settle(harness);
  expect(space.hasKeyIndex).toBe(true);
  isLow = true;
  engine.indexes.set(space, false);
  await settle(harness);
  expect([space.index, store.getSync(indexStateKey(space.generation))]).toEqual([undefined, undefined]);
});

test("the index builds of small slots share write batches", async () => {
  const harness = await EngineHarness.open();
  const { engine, store } = harness;
  const spaces = Array.from({ length: 100 }, (_, slot) => engine.openSlot({ ...SLOT, slot }, slot + 1));
  for (const space of spaces) await harness.runOn(space, (tx) => writeText(tx, "k", "v"));
  for (const space of spaces) engine.indexes.set(space, true);
  await engine.flusher.flushAll();
  const writes = vi.spyOn(store, "write");
  await settle(harness);
  expect(spaces.every((space) => space.hasKeyIndex)).toBe(true);
  expect(writes).toHaveBeenCalledTimes(Math.ceil(spaces.length / TURN.slotCount));
});

test("a flush writes one index entry per new key, and none for a key that was only overwritten", async () => {
  const harness = await openWith(2);
  const { engine, space, store } = harness;
  engine.indexes.set(space, true);
  await settle(harness);
  const writes = vi.spyOn(store, "write");
  const countFlushed = async (...keys: string[]) => {
    for (const key of keys) await harness.run((tx) => [deleteText(tx, key), writeText(tx, key, "other")]);
    await engine.flusher.flushAll();
    return writes.mock.lastCall?.[0].operationCount;
  };
  // Each flush writes 3 fixed entries: the slot record, the counters and the index's state.
  // It also writes the changed records, and one index block if there are new keys.
  expect(await countFlushed("k0", "k0")).toBe(3 + 1);
  expect(await countFlushed("new", "other", "new")).toBe(3 + 2 + 1);
  expect(space.index?.runs.list.map(({ entryCount }) => entryCount)).toEqual([2, 2]);
});
