import { expect, test } from "vitest";
import { slotKey } from "../../../../node/engine/format/key-codec.ts";
import { INTERNAL_DATABASE } from "../../../../node/meta/tables/databases.ts";
import { lookUp, replace, SIZES, SweptSlot, sizeOf } from "../../../support/storage/swept-slot.ts";

const COUNT = 50;

/** Opens a slot with approximate key counts. It has `COUNT` stored keys with the prefix `k`, and none is cached. */
async function openCold(sizeBytes: number = SIZES.short, deps = {}): Promise<SweptSlot> {
  const slot = await SweptSlot.open({ isApproximate: true, deps });
  await slot.fill("k", COUNT, { sizeBytes });
  await slot.restart();
  return slot;
}

test("overwrites read nothing and count as new keys, until a sweep corrects the counts and the size", async () => {
  const slot = await openCold();
  const { sizeBytes } = slot.space;
  await slot.fill("k", COUNT);
  expect([slot.engine.diskReadCount, slot.space.keyCount, slot.space.hasExactCounts]).toEqual([0, 2 * COUNT, false]);
  await slot.restart();
  expect(slot.space.hasExactCounts).toBe(false);
  await slot.settle();
  await slot.restart();
  expect([slot.space.keyCount, slot.space.sizeBytes, slot.space.hasExactCounts]).toEqual([COUNT, sizeBytes, true]);
});

test("a slot whose counts are exact is swept only when a key is due, also after a restart", async () => {
  const slot = await openCold();
  await slot.fill("session", 5, { expireAtMs: slot.harness.nowMs + 60_000 });
  await slot.settle();
  await slot.restart();
  await slot.sweep(30_000);
  expect([slot.engine.sweeper.readCount, (await slot.countStored()).expiries]).toEqual([0, 0]);
  await slot.sweep(30_000);
  expect([slot.engine.sweeper.readCount, slot.engine.expirer.expiredCount]).toEqual([COUNT + 5, 5]);
  expect([slot.space.keyCount, slot.space.expiringCount, slot.engine.diskReadCount]).toEqual([COUNT, 0, 0]);
});

test("the old value does not return if a transaction replaces a key blindly and then deletes it", async () => {
  const slot = await openCold(SIZES.long);
  await slot.harness.run((tx) => {
    replace(tx, "k0");
    lookUp(tx, "k0", "header").delete(tx);
  });
  await slot.restart();
  expect(await slot.harness.run((tx) => sizeOf(tx, "k0"))).toBeUndefined();
  expect(await slot.countStored()).toMatchObject({ records: COUNT - 1, bodies: COUNT - 1 });
});

test("a blind lookup that is rolled back, or followed by no write, does not hide the old value", async () => {
  const slot = await openCold();
  await slot.harness.run((tx) => replace(tx, "k0", { sizeBytes: 1 }), false);
  const readAfterLookup = await slot.harness.run((tx) => [lookUp(tx, "k1", "nothing").exists, sizeOf(tx, "k1")]);
  expect(readAfterLookup).toEqual([false, SIZES.short]);
  expect(await slot.harness.run((tx) => sizeOf(tx, "k0"))).toBe(SIZES.short);
  expect(slot.space.hasExactCounts).toBe(true);
});

test("blind writes delete the bodies of long records, and stop doing so once a sweep has found none", async () => {
  const slot = await openCold(SIZES.long);
  await slot.fill("k", COUNT);
  await slot.settle();
  expect([slot.engine.diskReadCount, (await slot.countStored()).bodies]).toEqual([0, 0]);
  expect(slot.space.approximation?.hasBodies).toBe(false);
});

test("a slot with trees reads before each write until a sweep has found them, and then only for those keys", async () => {
  const slot = await openCold();
  await slot.fill("large", 2, { sizeBytes: SIZES.tree });
  await slot.restart();
  await slot.fill("k", 10);
  expect(slot.engine.diskReadCount).toBe(10);
  await slot.sweep();
  await slot.fill("k", COUNT);
  await slot.fill("large", 2);
  expect(slot.engine.diskReadCount).toBe(12);
  await slot.settle();
  expect(await slot.countStored()).toMatchObject({ records: COUNT + 2, pages: 0 });
});

test("writes read first in the internal database, and while keyspace events need the old value", async () => {
  const events = { areOn: false };
  const slot = await openCold(SIZES.short, { needsOldValues: () => events.areOn });
  await slot.harness.run((tx) => {
    tx.database = INTERNAL_DATABASE;
    replace(tx, "k0");
  });
  events.areOn = true;
  await slot.fill("k", 1);
  expect([slot.engine.diskReadCount, slot.space.hasExactCounts]).toEqual([2, true]);
});

test("a count of 0 does not make the engine or FLUSHALL take the slot for empty", async () => {
  const slot = await openCold();
  await slot.fill("k", 1);
  Object.assign(slot.space, { keyCount: 0, sizeBytes: 0 });
  await slot.restart();
  expect(await slot.harness.run((tx) => sizeOf(tx, "k1"))).toBe(SIZES.short);
  await slot.harness.run((tx) => tx.flushAll());
  expect(await slot.harness.run((tx) => sizeOf(tx, "k2"))).toBeUndefined();
});

test("a slot from a snapshot is not trusted until a sweep has counted its records and pages", async () => {
  const slot = await openCold();
  await slot.fill("large", 2, { sizeBytes: SIZES.tree, expireAtMs: slot.harness.nowMs + 3_600_000 });
  await slot.settle();
  const { flushed } = slot.space;
  const { approximation: _, ...sent } = { ...flushed, keyCount: 99, sizeBytes: 2 * flushed.sizeBytes };
  await slot.harness.store.write(withoutSlotRecord(slot), { sync: true });
  await slot.engine.adopt(slot.space, sent, async () => {});
  expect(slot.space.hasExactCounts).toBe(false);
  await slot.settle();
  expect(slot.space.flushed).toMatchObject({
    keyCount: COUNT + 2,
    sizeBytes: flushed.sizeBytes,
    approximation: { ...flushed.approximation, correctionCount: 1 },
  });
});

/** Returns a batch that deletes the slot's record, so that a snapshot can take over its generation. */
function withoutSlotRecord({ harness, space }: SweptSlot) {
  const batch = harness.store.newBatch();
  batch.delete(slotKey(space.table, space.slot));
  return batch;
}
