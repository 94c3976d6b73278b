import { afterEach, expect, test, vi } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { OperatingError } from "../../../../node/base/errors.ts";
import { MAX_WRITE_DELAY_MS, OVERRUN } from "../../../../node/base/time/write-delays.ts";
import type { SlotSpace } from "../../../../node/engine/slot-space.ts";
import { readText, writeText } from "../../../contract/transaction.contract.ts";
import { EngineHarness, type EngineHarnessOptions, SLOT } from "../../../support/storage/engine-harness.ts";
import { MemoryStore } from "../../../support/storage/memory-store.ts";

const TICK_MS = 100;
const AGE_TICKS = 5;
let harness: EngineHarness;

async function open(options: EngineHarnessOptions = {}): Promise<EngineHarness> {
  const engine = { tickMs: TICK_MS, ageTicks: AGE_TICKS, slotDirtyBytes: 10_000, dirtyLimitBytes: 100_000 };
  harness = await EngineHarness.open({ ...options, engine: { ...engine, ...options.engine } });
  harness.engine.flusher.start();
  return harness;
}

afterEach(async () => {
  await harness.engine.abandon();
});

/** Advances the clock by `count` flusher ticks, and lets the work that each tick starts finish. */
async function tick(count: number): Promise<void> {
  for (let i = 0; i < count; i++) {
    harness.clock.advance(TICK_MS);
    for (let turn = 0; turn < 10; turn++) await new Promise((resolve) => setImmediate(resolve));
  }
}

const write = (key: string, bytes = 10) => harness.run((tx) => writeText(tx, key, "x".repeat(bytes)));
const flushed = (space: SlotSpace = harness.space) => harness.engine.durableIndex(space);

test("a slot is flushed when its oldest unflushed write reaches the age limit", async () => {
  await open();
  await write("a");
  await tick(AGE_TICKS - 1);
  expect(flushed()).toBe(0);
  await write("b");
  await tick(1);
  expect(flushed()).toBe(2);
  expect(harness.engine.stats.dirtyBytes).toBe(0);
  await tick(AGE_TICKS);
  expect(harness.engine.stats.flushes).toBe(1);
});

test.each([
  ["by a factor of five", 1, 5 * AGE_TICKS],
  ["unless a recovery would have too much to replay", 46, AGE_TICKS],
])("a busy node extends the time until a slot is flushed %s", async (_, writeCount, ticks) => {
  await open({ engine: { slotDirtyBytes: 1e8, dirtyLimitBytes: 1e8 } });
  for (let i = 0; i < writeCount; i++) await write("a", 3e6);
  await tick(ticks - 1);
  expect(flushed()).toBe(0);
  await tick(1);
  expect(flushed()).toBe(writeCount);
});

test("more than 131,072 unflushed records trigger an early flush and throttle writes", async () => {
  const gate = Promise.withResolvers<void>();
  const engine = { cacheBytes: 1e8, slotDirtyBytes: 1e8, dirtyLimitBytes: 1e8 };
  await open({ engine, deps: { log: { syncExecuted: () => gate.promise } } });
  const { flusher } = harness.engine;
  const writeMany = (batch: number) =>
    harness.run((tx) => {
      for (let i = 0; i < 1024; i++) writeText(tx, `${batch} ${i}`, "x");
    });
  for (let batch = 0; batch < 128; batch++) await writeMany(batch);
  await writeMany(0);
  await tick(1);
  expect([harness.space.isQueued, flusher.writeDelayMs()]).toEqual([true, 0]);
  await write("one more");
  await tick(1);
  const seen = [harness.space.isQueued, flusher.writeDelayMs() > 0];
  gate.resolve();
  expect(seen).toEqual([false, true]);
  await flusher.flushAll();
  expect([flushed(), flusher.writeDelayMs()]).toEqual([130, 0]);
});

test("a slot with many dirty bytes is flushed at once", async () => {
  await open();
  await write("a", 9_000);
  await tick(0);
  expect(flushed()).toBe(0);
  await write("b", 2_000);
  for (let turn = 0; turn < 10; turn++) await new Promise((resolve) => setImmediate(resolve));
  expect(flushed()).toBe(2);
});

test("a flush waits for the log to be synced, and is retried if the log write fails", async () => {
  let gate = Promise.withResolvers<void>();
  await open({ deps: { log: { syncExecuted: () => gate.promise } } });
  await write("a");
  await tick(AGE_TICKS);
  expect(flushed()).toBe(0);
  expect(harness.store.unsyncedBatchCount).toBe(0);
  gate.reject(new OperatingError("LogRefused", "the append failed"));
  gate = Promise.withResolvers<void>();
  await tick(1);
  expect([flushed(), harness.engine.stats.dirtyBytes, harness.failures]).toEqual([0, 32, []]);
  gate.resolve();
  await tick(AGE_TICKS);
  expect(flushed()).toBe(1);
});

test("writes that the log refused are rolled back and not flushed, even above the slot's dirty limit", async () => {
  const refuse = async (): Promise<void> => {
    await new Promise((resolve) => setImmediate(resolve));
    throw new OperatingError("LogRefused", "the append failed");
  };
  await open({ deps: { log: { syncExecuted: refuse } } });
  await write("a", 12_000);
  await tick(1);
  await harness.engine.revert(harness.space);
  expect([flushed(), harness.engine.stats.dirtyBytes, harness.failures]).toEqual([0, 0, []]);
});

test("every flushed batch is synced to disk", async () => {
  await open();
  for (const key of ["a", "b", "c"]) {
    await write(key);
    await tick(AGE_TICKS);
  }
  expect(flushed()).toBe(3);
  expect(harness.store.unsyncedBatchCount).toBe(0);
});

test("a slot's flush waits for its followers until the slot has too many dirty bytes, without delaying other slots", async () => {
  let ceiling = 1;
  await open({ deps: { ceilingOf: (space) => (space.slot === SLOT.slot ? ceiling : Number.POSITIVE_INFINITY) } });
  const other = harness.engine.openSlot({ ...SLOT, slot: 9 }, 9);
  await write("a");
  await write("b");
  const tx = harness.engine.begin(other, 1, 1);
  writeText(tx, "c", "x");
  tx.commit();
  other.setApplied(1, 1, 0);
  await tick(2 * AGE_TICKS);
  expect([flushed(), flushed(other)]).toEqual([0, 1]);
  ceiling = 2;
  await write("c");
  await tick(1);
  expect(flushed()).toBe(2);
  await tick(AGE_TICKS);
  expect(flushed()).toBe(2);
  await write("d", 12_000);
  await tick(2);
  expect(flushed()).toBe(3);
});

test("a slot is never flushed beyond its commit index, even under memory pressure, on request or at shutdown", async () => {
  let commitIndex = 0;
  await open({ deps: { commitIndexOf: () => commitIndex } });
  await write("a", 90_000);
  const flush = harness.engine.flusher.flush(harness.space);
  await tick(2 * AGE_TICKS);
  expect(flushed()).toBe(0);
  commitIndex = 1;
  await Promise.all([flush, tick(2)]);
  expect(flushed()).toBe(1);
  await write("b");
  await harness.engine.close();
  expect(flushed()).toBe(1);
});

test("an explicit flush goes on after a background job has failed to write the changes that it waited for", async () => {
  let commitIndex = 0;
  const syncExecuted = vi.fn(async () => {}).mockRejectedValueOnce(new OperatingError("LogRefused", "no log"));
  await open({ engine: { tickMs: 1 }, deps: { commitIndexOf: () => commitIndex, log: { syncExecuted } } });
  await write("a");
  const flush = harness.engine.flusher.flush(harness.space).then(() => flushed());
  await nextTurn();
  commitIndex = 1;
  // The flusher's tick comes before the explicit flush polls again.
  await harness.clock.advanceAsync(1);
  await nextTurn();
  expect(syncExecuted).toHaveBeenCalledOnce();
  await harness.clock.advanceAsync(1);
  expect(await flush).toBe(1);
});

test("an explicit flush goes on after FLUSHALL has replaced the changes that it was encoding", async () => {
  await open();
  await write("a");
  const { store, engine, space } = harness;
  const newBatch = store.newBatch.bind(store);
  vi.spyOn(store, "newBatch").mockImplementationOnce(() => {
    void harness.run((tx) => tx.flushAll());
    return newBatch();
  });
  await engine.flusher.flush(space);
  expect(flushed()).toBe(2);
});

test("an explicit flush stores all of a slot's writes without waiting for its followers", async () => {
  await open({ deps: { ceilingOf: () => 0 } });
  const { flusher } = harness.engine;
  for (const flush of [() => flusher.flushAll(), () => flusher.flush(harness.space)]) {
    const before = flushed();
    await write("a");
    await write("b");
    await tick(2 * AGE_TICKS);
    expect(flushed()).toBe(before);
    await write("b", 20);
    await write("c");
    const { flushCount } = flusher;
    await flush();
    expect([flushed() - before, harness.engine.stats.dirtyBytes]).toEqual([4, 0]);
    expect(flusher.flushCount - flushCount).toBe(2);
  }
});

test("with too many dirty bytes, log replay waits for a flush, unless no flush is possible", async () => {
  const gate = Promise.withResolvers<void>();
  await open({ deps: { log: { syncExecuted: () => gate.promise } } });
  await write("a", 40_000);
  expect(harness.engine.flusher.relief()).toBeUndefined();
  await write("b", 40_000);
  let isRelieved = false;
  const relief = harness.engine.flusher.relief()?.then(() => {
    isRelieved = true;
  });
  await tick(1);
  expect(isRelieved).toBe(false);
  gate.resolve();
  await relief;
  expect(harness.engine.stats.flushes).toBe(1);
  await harness.engine.abandon();
  await open({ engine: { slotDirtyBytes: 1_000_000 }, deps: { ceilingOf: () => 0 } });
  await write("a", 60_000);
  await harness.engine.flusher.relief();
  expect([harness.engine.flusher.writeDelayMs() > 0, flushed()]).toEqual([true, 0]);
});

test("concurrent log replays wait for a bounded number of flushes, even if clients keep writing", async () => {
  await open();
  let isKeptFull = true;
  const keepFull = async () => {
    for (let i = 0; isKeptFull; i++) {
      await write(`key${i % 3}`, 40_000);
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  await write("a", 60_000);
  const kept = keepFull();
  const { flusher } = harness.engine;
  const before = flusher.flushCount;
  await Promise.all(Array.from({ length: 100 }, () => flusher.relief()));
  expect(flusher.flushCount - before).toBeLessThan(20);
  isKeptFull = false;
  await kept;
});

test("write throttling starts at half of the dirty limit and increases gradually", async () => {
  const gate = Promise.withResolvers<void>();
  await open({ deps: { log: { syncExecuted: () => gate.promise } } });
  const { flusher } = harness.engine;
  const delays: number[] = [];
  for (let i = 0; i < 12; i++) {
    await write(`k${i}`, 9_990);
    delays.push(flusher.writeDelayMs());
  }
  expect(delays.slice(0, 4)).toEqual([0, 0, 0, 0]);
  expect(delays).toEqual([...delays].sort((a, b) => a - b));
  expect(delays[6]).toBeGreaterThan(0);
  expect(delays[6]).toBeLessThan(20);
  expect(delays[11]).toBe(50);
  gate.resolve();
  await tick(3);
  expect(flusher.writeDelayMs()).toBe(0);
});

test("at twice the dirty limit, writes wait for the running flush", async () => {
  const gate = Promise.withResolvers<void>();
  await open({ deps: { log: { syncExecuted: () => gate.promise } } });
  const { flusher } = harness.engine;
  for (let i = 0; i < 19; i++) await write(`k${i}`, 9_990);
  expect(flusher.writeDelayMs()).toBe(MAX_WRITE_DELAY_MS);
  for (let i = 19; i < 22; i++) await write(`k${i}`, 9_990);
  expect(flusher.writeDelayMs()).toBe(OVERRUN.delayMs);
  gate.resolve();
  await tick(3);
  expect(flusher.writeDelayMs()).toBe(0);
});

test("on a full disk, unflushed writes stay readable, and are flushed once space is free", async () => {
  let hasRoom = false;
  const store = new MemoryStore({ capacityBytes: 400 });
  await open({ store, deps: { makeDiskRoom: () => hasRoom } });
  await write("a");
  await tick(AGE_TICKS);
  expect(flushed()).toBe(1);
  await write("b", 1_000);
  await tick(2 * AGE_TICKS);
  expect(harness.engine.recovery.isFull).toBe(true);
  expect([flushed(), harness.failures]).toEqual([1, []]);
  expect(await harness.run((tx) => readText(tx, "b"))).toBe("x".repeat(1_000));
  await expect(harness.engine.flusher.flushAll()).rejects.toMatchObject({ code: "StoreFull" });
  store.faults.capacityBytes = 10_000;
  hasRoom = true;
  await tick(4 * AGE_TICKS);
  expect(harness.engine.recovery.isFull).toBe(false);
  expect(flushed()).toBe(2);
  expect(harness.engine.stats.dirtyBytes).toBe(0);
});

test("after a failed batch that may have been stored, the database reopens only once replay has reached that batch", async () => {
  let hasRoom = false;
  await open({ deps: { makeDiskRoom: () => hasRoom } });
  const { store, engine, space } = harness;
  store.faults.keepsRefused = true;
  store.faults.beforeWrite = () => Promise.reject(new OperatingError("StoreFull", "no room"));
  await write("a");
  await tick(AGE_TICKS);
  expect(engine.recovery.isFull).toBe(true);
  await engine.revert(space);
  store.faults.beforeWrite = async () => {};
  hasRoom = true;
  await tick(4 * AGE_TICKS);
  expect([engine.recovery.isFull, space.appliedIndex]).toEqual([true, 0]);
  await write("a");
  await tick(4 * AGE_TICKS);
  expect([engine.recovery.isFull, flushed(), engine.stats.dirtyBytes]).toEqual([false, 1, 0]);
});

test("a slot's rollback waits until the database can be reopened, and then uses the stored state", async () => {
  await open();
  const { store, engine, space } = harness;
  const noRoom = () => Promise.reject(new OperatingError("StoreFull", "no room"));
  store.faults.keepsRefused = true;
  store.faults.beforeWrite = noRoom;
  store.faults.beforeOpen = noRoom;
  await write("a");
  await tick(AGE_TICKS + 2);
  store.faults.beforeWrite = async () => {};
  let isBack = false;
  const replay = engine.revert(space).then(async () => {
    isBack = true;
    // Write the key again, as a replay of the log would.
    if (space.appliedIndex === 0) await write("a");
  });
  await tick(2 * AGE_TICKS);
  expect([engine.recovery.isFull, isBack]).toEqual([true, false]);
  store.faults.beforeOpen = async () => {};
  await tick(2 * AGE_TICKS);
  await replay;
  expect([engine.recovery.isFull, space.appliedIndex, flushed()]).toEqual([false, 1, 1]);
});

test("a database write error other than a full disk is fatal", async () => {
  await open();
  harness.store.faults.beforeWrite = () => Promise.reject(new OperatingError("StoreFailed", "broken"));
  await write("a");
  await tick(AGE_TICKS);
  expect(harness.failures).toMatchObject([{ code: "StoreFailed" }]);
  await expect(harness.engine.flusher.flushAll()).rejects.toMatchObject({ code: "StoreFailed" });
});

test("a scan briefly postpones the age-based flush of its slot", async () => {
  await open();
  await write("a");
  await tick(AGE_TICKS);
  await write("b");
  await tick(AGE_TICKS - 1);
  const tx = harness.engine.begin(harness.space, 1, 1);
  expect(() => tx.scanRecords(0, () => true)).toThrow();
  tx.rollback();
  await tx.loadMissed();
  await tick(2);
  expect(flushed()).toBe(1);
  await tick(2 * AGE_TICKS);
  expect(flushed()).toBe(2);
});

test("an idle cache that is still over its limit after a flush shrinks to the limit", async () => {
  const MIB = 1024 * 1024;
  await open({ engine: { cacheBytes: 4 * MIB, dirtyLimitBytes: 64 * MIB, slotDirtyBytes: 64 * MIB } });
  for (let batch = 0; batch < 150; batch++) {
    await harness.run((tx) => {
      for (let i = 0; i < 100; i++) writeText(tx, `k${batch}-${i}`, "x".repeat(1000));
    });
  }
  await harness.engine.flusher.flushAll();
  expect(harness.engine.stats.cacheBytes).toBeGreaterThan(4 * MIB);
  await tick(200);
  expect(harness.engine.stats.cacheBytes).toBeLessThanOrEqual(4 * MIB);
});

test("a record that changes while its flush waits for followers counts twice towards the dirty bytes", async () => {
  await open({ deps: { ceilingOf: () => 0 }, engine: { slotDirtyBytes: 30_000 } });
  const { engine } = harness;
  await write("a", 9_000);
  await tick(AGE_TICKS);
  const once = engine.stats.dirtyBytes;
  expect([flushed(), once > 9_000]).toEqual([0, true]);
  await write("a", 9_000);
  expect(engine.stats.dirtyBytes).toBeGreaterThan(once + 8_900);
  // The frozen copy plus the new writes exceed `slotDirtyBytes`, so the flush stops waiting for the followers.
  await write("b", 13_000);
  expect(flushed()).toBe(0);
  await write("c", 9_000);
  await tick(1);
  expect(flushed()).toBe(1);
  await engine.flusher.flushAll();
  expect([flushed(), engine.stats.dirtyBytes]).toEqual([4, 0]);
});
