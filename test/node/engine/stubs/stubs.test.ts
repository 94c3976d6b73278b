/** Every stub that these tests use is compared with the store. test/sim/engine/stub-mutants.ts has a bug for each trap. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { nextTurn } from "../../../../node/base/clock.ts";
import { OperatingError } from "../../../../node/base/errors.ts";
import { recordRange } from "../../../../node/engine/format/key-codec.ts";
import { RECORD_HASH, writeRecordHeader } from "../../../../node/engine/format/record-format.ts";
import { type Transaction, View } from "../../../../node/engine/transaction.ts";
import { budget } from "../../../support/random-budget.ts";
import { EngineHarness, type EngineHarnessOptions, SLOT } from "../../../support/storage/engine-harness.ts";
import { event, expectFullOrClosed, Scenario } from "../../../support/storage/engine-scenario.ts";
import { cacheOf, forceStubs, watchStubs } from "../../../support/storage/stub-watch.ts";
import { lookUp, replace, SIZES, SweptSlot, sizeOf } from "../../../support/storage/swept-slot.ts";

const COUNT = 40;
const TTL_MS = 60_000;

function useStubs({ engine, store }: EngineHarness, onFound = () => {}): void {
  forceStubs(engine);
  watchStubs(engine, store, (fault) => {
    if (fault !== undefined) throw new Error(fault);
    onFound();
  });
}

/** Opens a slot with `COUNT` stored keys with the prefix `k`. None is cached, and no sweep has run. */
async function openCold(sizeBytes: number = SIZES.short, options: EngineHarnessOptions = {}): Promise<SweptSlot> {
  const slot = await SweptSlot.open(options);
  await slot.fill("k", COUNT, { sizeBytes, expireAtMs: slot.harness.nowMs + TTL_MS });
  await slot.restart();
  useStubs(slot.harness);
  return slot;
}

async function openCovered(sizeBytes?: number, options?: EngineHarnessOptions): Promise<SweptSlot> {
  const slot = await openCold(sizeBytes, options);
  await slot.sweep();
  return slot;
}

async function flushAndEvict({ engine, space }: SweptSlot): Promise<void> {
  await engine.flusher.flushAll();
  cacheOf(engine).evictClean(space);
}

function exists(slot: SweptSlot, key: string, database = 0): Promise<boolean> {
  return slot.harness.run((tx) => {
    tx.database = database;
    return lookUp(tx, key, "header").exists;
  });
}

function remove(tx: Transaction, key: string): void {
  lookUp(tx, key, "header").delete(tx);
}

function rangeOf(key: string) {
  return { buf: Buffer.from(key), start: 0, end: key.length };
}

/** Makes the store refuse one flush, whose batch appears when the store is reopened. */
async function refuseFlush({ engine, harness }: SweptSlot): Promise<void> {
  const { faults } = harness.store;
  Object.assign(faults, { keepsRefused: true, beforeWrite: () => Promise.reject(new OperatingError("StoreFull", "")) });
  await expect(engine.flusher.flushAll()).rejects.toMatchObject({ code: "StoreFull" });
  Object.assign(faults, { keepsRefused: false, beforeWrite: async () => {} });
}

describe.each(["short", "long"] as const)("%s records with stubs", (size) => {
  test("are overwritten, deleted and expired without a read, and leave exact counts and nothing else", async () => {
    const slot = await openCovered(SIZES[size]);
    const { engine, harness, space } = slot;
    expect(await harness.run((tx) => lookUp(tx, "k39", "header").expireAtMs)).toBe(harness.nowMs - 1000 + TTL_MS);
    await slot.fill("k", 10, { sizeBytes: 7 });
    for (let i = 10; i < 20; i++) await harness.run((tx) => remove(tx, `k${i}`));
    expect([space.keyCount, space.expiringCount]).toEqual([30, 20]);
    await engine.flusher.flushAll();
    slot.pass(TTL_MS);
    await engine.expirer.runRound();
    await engine.flusher.flushAll();
    expect([engine.diskReadCount, engine.expirer.expiredCount]).toEqual([0, 20]);
    expect([space.keyCount, space.expiringCount, space.sizeBytes]).toEqual([10, 0, 10 * ("k0".length + 1 + 7)]);
    expect(await slot.countStored()).toMatchObject({ records: 10, bodies: 0, expiries: 0 });
  });

  test("are read if their value is needed, or if they are meant to be cached", async () => {
    const { engine, harness } = await openCovered(SIZES[size]);
    expect(await harness.run((tx) => sizeOf(tx, "k0"))).toBe(SIZES[size]);
    await harness.run((tx) => lookUp(tx, "k1", "cached"));
    expect([engine.diskReadCount, engine.stats.cacheEntries]).toEqual([2, 2]);
  });

  test("are cached if one of them is looked up again and again, but not after a few lookups of each", async () => {
    const slot = await openCovered(SIZES[size]);
    const { engine } = slot;
    for (let i = 0; i < 5 * COUNT; i++) await exists(slot, `k${i % COUNT}`);
    expect([engine.diskReadCount, engine.stats.cacheEntries]).toEqual([0, 0]);
    for (let i = 0; i < 50; i++) expect(await exists(slot, "k0")).toBe(true);
    await expect.poll(() => engine.stats.cacheEntries).toBe(1);
    expect(engine.diskReadCount).toBe(1);
  });
});

test("an eviction replaces the stub", async () => {
  const slot = await openCovered();
  await slot.fill("k", 1, { sizeBytes: 5 });
  await flushAndEvict(slot);
  expect(await slot.harness.run((tx) => lookUp(tx, "k0", "header").expireAtMs)).toBe(0);
  expect(slot.engine.diskReadCount).toBe(0);
});

describe.each(["room", "no room"])("with %s for further stubs", (room) => {
  const header = Buffer.alloc(13);
  writeRecordHeader(header, 0, { type: RECORD_HASH, isTree: false, expireAtMs: 0, firstFieldExpiryMs: 2 ** 47 });

  test.each<[string, (tx: Transaction) => void]>([
    ["a tombstone", (tx) => remove(tx, "k0")],
    ["a tree", (tx) => replace(tx, "k0", { sizeBytes: SIZES.tree })],
    ["a hash with field expiries", (tx) => tx.writeRecord(rangeOf("k0"), header, Buffer.alloc(1), 0, 1)],
    ["an expiry beyond the range of stubs", (tx) => replace(tx, "k0", { expireAtMs: 2 ** 50 })],
    [
      "a length beyond it",
      (tx) => tx.writeRecord(rangeOf("k0"), Buffer.of(RECORD_HASH), Buffer.alloc(40_000), 0, 40_000),
    ],
  ])("%s removes the older stub", async (_, write) => {
    const slot = await openCovered();
    if (room === "no room") slot.engine.stubs.tryTake = () => false;
    await slot.harness.run(write);
    await flushAndEvict(slot);
    await exists(slot, "k0");
    expect(slot.engine.diskReadCount).toBe(1);
  });
});

test("a stub belongs to its key space, whichever database uses that", async () => {
  const slot = await openCovered();
  expect([await exists(slot, "k0"), await exists(slot, "k0", 1)]).toEqual([true, false]);
  await slot.harness.run((tx) => tx.swapDatabases(0, 1));
  expect([await exists(slot, "k1"), await exists(slot, "k1", 1)]).toEqual([false, true]);
  // The salts of key spaces 0 and 64 agree in the bits of the hash that a stub stores.
  for (let count = 0; count < 64; count++) {
    await slot.harness.run((tx) => tx.flushDatabase());
    expect(await exists(slot, "k2")).toBe(false);
  }
});

test("a sweep covers all key spaces", async () => {
  const slot = await openCold();
  await slot.harness.run((tx) => {
    tx.database = 3;
    replace(tx, "other");
  });
  await slot.restart();
  useStubs(slot.harness);
  await slot.sweep();
  expect([await exists(slot, "k0"), await exists(slot, "other", 3), slot.engine.diskReadCount]).toEqual([
    true,
    true,
    0,
  ]);
});

test("FLUSHALL drops the stubs", async () => {
  const slot = await openCovered();
  await slot.harness.run((tx) => tx.flushAll());
  expect(slot.engine.stubs.sizeBytes, "stubs kept").toBe(0);
});

test("a copy drops the stubs", async () => {
  const slot = await openCovered();
  const { engine, space } = slot;
  const generation = await engine.incoming.create(space);
  await engine.adopt(
    space,
    { ...space.flushed, generation, keyCount: 0, expiringCount: 0, sizeBytes: 0 },
    async () => {},
  );
  expect([await exists(slot, "k0"), engine.stubs.sizeBytes]).toEqual([false, 0]);
});

test("a closed slot returns its stubs' memory", async () => {
  const { engine } = await openCovered();
  expect(engine.stubs.sizeBytes).toBeGreaterThan(0);
  engine.closeSlot(SLOT.table, SLOT.slot);
  expect(engine.stubs.sizeBytes, "stubs kept").toBe(0);
});

test("a sweep reads a slice again if a flush has ended meanwhile", async () => {
  const slot = await openCold();
  const { faults } = slot.harness.store;
  faults.delayRead = async () => {
    delete faults.delayRead;
    await slot.harness.run((tx) => remove(tx, "k0"));
    await flushAndEvict(slot);
  };
  await slot.sweep();
  const { diskReadCount } = slot.engine;
  expect([await exists(slot, "k1"), slot.engine.diskReadCount]).toEqual([true, diskReadCount]);
  expect(await exists(slot, "k0")).toBe(false);
});

test.each(["a sweep", "an eviction in doubt", "a later eviction"])(
  "a record that a failed batch removes gets no stub from %s",
  async (source) => {
    const slot = await openCold();
    const { engine, harness, space } = slot;
    // Background work removes records without a log entry, so no replay follows the rollback.
    const tx = engine.begin(space, harness.nowMs, 0);
    remove(tx, "k0");
    tx.commit();
    await refuseFlush(slot);
    await engine.revert(space);
    await slot.sweep();
    if (source !== "a sweep") {
      present(space.stubs, "the stubs").sweepFrom = undefined;
      await harness.run((tx) => sizeOf(tx, "k0"));
    }
    if (source === "an eviction in doubt") cacheOf(engine).evictClean(space);
    await harness.run((tx) => replace(tx, "other"));
    if (source === "a later eviction") slot.pass(TTL_MS);
    await flushAndEvict(slot);
    expect([space.isInDoubt, await exists(slot, "k0")]).toEqual([false, false]);
  },
);

test("read-ahead, pins and the check before a command start no read that a stub makes needless", async () => {
  const slot = await openCovered();
  await slot.slowDown();
  const { engine, harness, space } = slot;
  const wanted = { space, database: 0, key: rangeOf("k0"), need: "nothing" } as const;
  const pins = engine.openPins();
  expect(engine.readAhead(wanted), "needless read").toBe(false);
  expect(pins.load([wanted], "command").readCount, "needless read").toBe(0);
  expect(engine.readAhead({ ...wanted, key: rangeOf("k1"), need: "value" })).toBe(true);
  const tx = engine.begin(space, harness.nowMs, 0);
  expect(tx.wouldMiss(wanted.key, "nothing"), "needless read").toBe(false);
  expect(tx.wouldMiss(wanted.key, "value")).toBe(true);
  tx.rollback();
});

describe("the sample", () => {
  async function openChecked() {
    const mismatches: number[] = [];
    const slot = await SweptSlot.open({ deps: { onStubMismatch: (space) => mismatches.push(space.slot) } });
    await slot.fill("k", COUNT);
    await slot.restart();
    forceStubs(slot.engine);
    await slot.sweep();
    slot.engine.stubCheck.checkEvery = 1;
    const awaitCheck = async () => {
      while (slot.engine.diskReadCount === 0) await nextTurn();
      await nextTurn();
    };
    return { slot, mismatches, awaitCheck };
  }

  test("takes a slot's stubs for good if one differs from the store", async () => {
    const { slot, mismatches, awaitCheck } = await openChecked();
    const { engine, harness, space } = slot;
    const batch = harness.store.newBatch();
    const records = harness.store.iterate(recordRange({ generation: space.generation, keyspace: 0 }, 0));
    for (const { key } of await records.next(COUNT)) batch.delete(key);
    await harness.store.write(batch, { sync: true });
    await exists(slot, "k0");
    await awaitCheck();
    await slot.sweep();
    expect([mismatches, engine.stubCheck.mismatchCount, space.stubs]).toEqual([[SLOT.slot], 1, undefined]);
    expect(await exists(slot, "k1")).toBe(false);
  });

  test("raises no alarm if the write that used the stub is flushed before the comparison", async () => {
    const { slot, mismatches, awaitCheck } = await openChecked();
    const { store } = slot.harness;
    const getMany = store.getMany.bind(store);
    store.getMany = (keys) => slot.engine.flusher.flushAll().then(() => getMany(keys));
    await slot.fill("k", 1, { sizeBytes: 5 });
    await awaitCheck();
    expect(mismatches, "false alarm").toEqual([]);
  });
});

test("stubs take their memory from the records, stay within their budget, and outlast a shrinking cache", async () => {
  const slot = await SweptSlot.open({ engine: { cacheBytes: 160 * 1024 } });
  for (let from = 0; from < 12_000; from += 500)
    await slot.harness.run((tx) => {
      for (let i = from; i < from + 500; i++) replace(tx, `k${i}`, { sizeBytes: 1 });
    });
  await slot.restart();
  const { engine, space } = slot;
  forceStubs(engine);
  await slot.sweep(5000);
  const { sizeBytes } = engine.stubs;
  expect([sizeBytes > 40 * 1024, sizeBytes <= 120 * 1024, space.stubs?.sweepFrom !== undefined]).toEqual([
    true,
    true,
    true,
  ]);
  expect(cacheOf(engine).limitBytes).toBe(160 * 1024 - sizeBytes);
  engine.elasticCache.setSpare(1024 * 1024);
  await slot.sweep(5000);
  expect([space.stubs?.sweepFrom, cacheOf(engine).limitBytes]).toEqual([undefined, 160 * 1024]);
  engine.elasticCache.shrinkTo(0);
  expect(engine.stubs.sizeBytes).toBeGreaterThan(12_000 * 16);
  engine.elasticCache.freeStubs(engine.stubs.sizeBytes);
  expect(engine.stubs.sizeBytes).toBe(0);
});

test("an approximate slot gets no stubs", async () => {
  expect((await openCovered(SIZES.short, { isApproximate: true })).space.stubs).toBeUndefined();
});

test("with stubs, the engine matches a model through evictions, flushes, refused batches, rollbacks and crashes", async () => {
  const counts = { found: 0, mismatches: 0 };
  const options = { deps: { onStubMismatch: () => counts.mismatches++ } };
  const prepare = (harness: EngineHarness): EngineHarness => {
    useStubs(harness, () => counts.found++);
    harness.engine.stubCheck.checkEvery = 3;
    return harness;
  };
  await fc.assert(
    fc.property(
      fc.array(fc.tuple(event, fc.boolean()), { minLength: 20, maxLength: 40, size: "max" }),
      async (steps) => {
        const first = prepare(await EngineHarness.open(options));
        first.store.faults.beforeWrite = () => nextTurn().then(nextTurn);
        first.store.faults.delayRead = nextTurn;
        const scenario = new Scenario(first, async () => prepare(await scenario.harness.crash(options)));
        const keys = steps.flatMap(([each]) => (each.kind === "run" ? each.operations : []));
        const names = new Set(keys.flatMap((each) => ("key" in each ? [each.key] : [])));
        for (const [each, sweeps] of steps) {
          await scenario.play(each);
          const { harness } = scenario;
          cacheOf(harness.engine).evictClean(harness.space);
          harness.clock.advance(500);
          if (sweeps) await harness.engine.sweeper.runRound().catch(expectFullOrClosed);
          await harness.run((tx) => {
            for (const database of [0, 1, 2]) {
              tx.database = database;
              for (const name of names)
                tx.readRecord(Buffer.from(name), 0, Buffer.byteLength(name), new View("header"));
            }
          });
        }
        await scenario.harness.close();
      },
    ),
    { numRuns: budget(40) },
  );
  expect(counts.mismatches).toBe(0);
  expect(counts.found).toBeGreaterThan(200);
});
