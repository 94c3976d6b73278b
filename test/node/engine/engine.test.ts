/** Compares the engine with a model, with flushes, evictions, crashes, power cuts and slow reads between the transactions. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { nextTurn } from "../../../node/base/clock.ts";
import type { Transaction } from "../../../node/engine/transaction.ts";
import { inHashOrder, readText, scanAll, writeText } from "../../contract/transaction.contract.ts";
import { budget } from "../../support/random-budget.ts";
import { EngineHarness, SLOT, TINY_CACHE_BYTES } from "../../support/storage/engine-harness.ts";
import { event, Scenario } from "../../support/storage/engine-scenario.ts";

const CACHES = { "all cached": {}, "a tiny cache": { engine: { cacheBytes: TINY_CACHE_BYTES } } };

for (const [name, options] of Object.entries(CACHES)) {
  for (const readUs of [1, 1000]) {
    test(`the engine matches a reference model through flushes and crashes: ${name}, reads of ${readUs} µs`, async () => {
      let evictionCount = 0;
      let missCount = 0;
      await fc.assert(
        fc.property(fc.array(event, { maxLength: 40, size: "max" }), async (events) => {
          const first = await EngineHarness.open(options);
          first.slowReads(readUs);
          // Writes and thread-pool reads take a few event-loop iterations, so that commands run while they are in flight.
          first.store.faults.beforeWrite = () => nextTurn().then(nextTurn);
          first.store.faults.delayRead = nextTurn;
          const scenario = new Scenario(first, async () => {
            const next = await scenario.harness.crash(options);
            next.slowReads(readUs);
            return next;
          });
          for (const each of events) await scenario.play(each);
          evictionCount += scenario.harness.engine.stats.evictions;
          missCount += scenario.harness.missCount;
          await scenario.harness.close();
        }),
        { numRuns: budget(60) },
      );
      if ("engine" in options) expect(evictionCount).toBeGreaterThan(0);
      expect(missCount).toBeGreaterThan(0);
    });
  }
}

test("a flush stores the state from its start, even if records change while it runs", async () => {
  const harness = await EngineHarness.open();
  const gate = Promise.withResolvers<void>();
  harness.store.faults.beforeWrite = () => gate.promise;
  const fill = (tx: Transaction, text: string) => {
    for (let i = 0; i < 2000; i++) writeText(tx, `key ${i}`, text);
  };
  await harness.run((tx) => fill(tx, "first"));
  const frozenAt = harness.space.appliedIndex;
  const flush = harness.engine.flusher.flushAll();
  await nextTurn();
  for (let turn = 0; turn < 20; turn++) {
    await harness.run((tx) => {
      for (let i = turn; i < 2000; i += 20) writeText(tx, `key ${i}`, `turn ${turn}`);
    });
    await nextTurn();
  }
  await harness.run((tx) => writeText(tx, "key new", "later"));
  gate.resolve();
  await flush;
  const reopened = await harness.crash();
  expect(reopened.space.appliedIndex).toBe(frozenAt);
  const model = new Map(Array.from({ length: 2000 }, (_, i) => [`key ${i}`, "first"]));
  await reopened.run((tx) => {
    expect(tx.recordCount()).toBe(2000);
    expect(scanAll(tx)).toEqual(inHashOrder(tx, model));
  });
  await reopened.close();
});

test("a record that changes during a flush stays dirty, and the next flush stores it", async () => {
  const harness = await EngineHarness.open();
  await harness.run((tx) => writeText(tx, "k", "first"));
  const gate = Promise.withResolvers<void>();
  harness.store.faults.beforeWrite = () => gate.promise;
  const flush = harness.engine.flusher.flushAll();
  await nextTurn();
  await harness.run((tx) => writeText(tx, "k", "second"));
  gate.resolve();
  await flush;
  expect(harness.engine.stats.dirtyBytes).toBe(20 + "k".length + 1 + "second".length);
  await harness.engine.flusher.flushAll();
  expect(harness.engine.stats.dirtyBytes).toBe(0);
  const reopened = await harness.crash();
  expect(await reopened.run((tx) => readText(tx, "k"))).toBe("second");
  await reopened.close();
});

test("after a FLUSHDB is rolled back, a scan finds the keys written since the previous scan", async () => {
  const harness = await EngineHarness.open({ engine: { cacheBytes: TINY_CACHE_BYTES } });
  const keys = () => harness.run((tx) => scanAll(tx).map(([key]) => key));
  await harness.run((tx) => writeText(tx, "a", "x"));
  await harness.engine.flusher.flushAll();
  expect(await keys()).toEqual(["a"]);
  await harness.run((tx) => writeText(tx, "b", "x"));
  await harness.engine.flusher.flushAll();
  await harness.run((tx) => tx.flushAll());
  await harness.engine.revert(harness.space);
  expect((await keys()).toSorted()).toEqual(["a", "b"]);
  await harness.close();
});

test("a slot that is opened with a new replica id discards the old replica's data", async () => {
  const harness = await EngineHarness.open();
  await harness.run((tx) => writeText(tx, "k", "old"));
  await harness.engine.flusher.flushAll();
  const next = await harness.crash();
  expect(next.engine.storedSlots().map(({ table, slot, record }) => [table, slot, record.replica])).toEqual([
    [1, 0, 1],
  ]);
  const space = next.engine.openSlot(SLOT, 2);
  expect([space.keyCount, space.appliedIndex]).toEqual([0, 0]);
  await next.engine.flusher.flushAll();
  while (!(await next.engine.garbage.runRound()));
  expect(next.engine.garbage.deletedCount).toBe(1);
  await next.close();
});

test("the keys of a dropped slot are garbage-collected, even after a crash", async () => {
  const harness = await EngineHarness.open();
  await harness.run((tx) => {
    for (let i = 0; i < 100; i++) writeText(tx, `k${i}`, "x");
  });
  await harness.engine.flusher.flushAll();
  await harness.run((tx) => writeText(tx, "dirty", "x"));
  await harness.engine.dropSlot(SLOT.table, SLOT.slot);
  expect(harness.engine.slot(SLOT.table, SLOT.slot)).toBeUndefined();
  expect(harness.engine.stats.dirtyBytes).toBe(0);
  await harness.engine.abandon();
  await harness.store.close();
  const next = await EngineHarness.open({ store: harness.store });
  expect(next.engine.storedSlots()).toEqual([]);
  while (!(await next.engine.garbage.runRound()));
  expect(next.engine.garbage.deletedCount).toBe(100);
  expect(next.space.keyCount).toBe(0);
  await next.close();
});

test("opening 10,000 empty slots causes no flush and uses less than 1 MiB of cache", async () => {
  const harness = await EngineHarness.open();
  for (let slot = 0; slot < 10_000; slot++) harness.engine.openSlot({ ...SLOT, slot }, slot + 1);
  await harness.engine.flusher.flushAll();
  expect(harness.engine.flusher.flushCount).toBe(0);
  expect(harness.engine.stats.cacheBytes).toBeLessThan(1 << 20);
  await harness.close();
});

test("the engine's statistics count hits, misses, flushes, dirty bytes and cache entries", async () => {
  const harness = await EngineHarness.open();
  await harness.run((tx) => writeText(tx, "k", "v"));
  await harness.run((tx) => readText(tx, "k"));
  await harness.engine.flusher.flushAll();
  const { hits, misses, flushes, dirtyBytes, cacheEntries } = harness.engine.stats;
  expect([hits, misses, flushes, dirtyBytes, cacheEntries]).toEqual([1, 0, 1, 0, 1]);
  expect(harness.engine.durableIndex(harness.space)).toBe(1);
  await harness.close();
});
