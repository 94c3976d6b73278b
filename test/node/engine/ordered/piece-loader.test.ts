/** Tests the costs of an ordered scan: database reads, memory, and the work of one call. */

import { expect, test, vi } from "vitest";
import { MAX_USER_KEY_BYTES } from "../../../../node/engine/format/key-codec.ts";
import type { KeySpan } from "../../../../node/engine/format/key-span.ts";
import type { SlotSpace } from "../../../../node/engine/slot-space.ts";
import { MISS } from "../../../../node/engine/transaction.ts";
import { ALL_KEYS, deleteText, scanInOrder, writeText } from "../../../contract/transaction.contract.ts";
import { EngineHarness, SLOT } from "../../../support/storage/engine-harness.ts";

const names = (count: number) => Array.from({ length: count }, (_, i) => `k${`${i}`.padStart(5, "0")}`);

async function openFlushed(keys: readonly string[]): Promise<EngineHarness> {
  const harness = await EngineHarness.open();
  harness.engine.indexes.set(harness.space, true);
  await harness.run((tx) => {
    for (const key of keys) writeText(tx, key, "v");
  });
  await harness.engine.flusher.flushAll();
  return harness;
}

/** Tries an ordered scan once. If the scan has a cache miss, returns the promise of the load that it needs. */
function attempt({ engine }: EngineHarness, space: SlotSpace): Promise<void> | undefined {
  const tx = engine.begin(space, 1, 1);
  try {
    scanInOrder(tx);
    tx.rollback();
    return undefined;
  } catch (thrown) {
    expect(thrown).toBe(MISS);
    tx.rollback();
    return tx.loadMissed();
  }
}

test("a scan of a narrow prefix reads only two index blocks, in one database call", async () => {
  const harness = await openFlushed(names(2000));
  const reads = vi.spyOn(harness.store, "readRanges");
  const span = { ...ALL_KEYS, gte: Buffer.from("k0123"), lt: Buffer.from("k0124") };
  expect(await harness.run((tx) => scanInOrder(tx, span))).toHaveLength(10);
  expect(reads.mock.settledResults.map(({ value }) => value[0].count)).toEqual([2]);
});

test("concurrent scans of many slots share one database call, which omits slots without stored keys", async () => {
  const harness = await EngineHarness.open();
  const spaces = Array.from({ length: 30 }, (_, slot) => harness.engine.openSlot({ ...SLOT, slot }, slot + 1));
  for (const space of spaces) harness.engine.indexes.set(space, true);
  for (const space of spaces.slice(0, 20)) await harness.runOn(space, (tx) => writeText(tx, "stored", "v"));
  await harness.engine.flusher.flushAll();
  for (const space of spaces.slice(0, 5)) await harness.runOn(space, (tx) => deleteText(tx, "stored"));
  for (const space of spaces.slice(25)) await harness.runOn(space, (tx) => writeText(tx, "unflushed", "v"));
  const reads = vi.spyOn(harness.store, "readRanges");
  await Promise.all(spaces.map((space) => attempt(harness, space)));
  expect(reads.mock.calls.map(([asked]) => asked.length)).toEqual([15]);
  expect(spaces.filter((space) => attempt(harness, space) !== undefined)).toEqual([]);
});

test("a scan reads the index once, even if keys are flushed during or after that read", async () => {
  const harness = await openFlushed(["a", "b", "c"]);
  const flushChange = async (gone: string, added: string) => {
    await harness.run((tx) => [deleteText(tx, gone), writeText(tx, added, "v")]);
    await harness.engine.flusher.flushAll();
  };
  harness.store.faults.delayRead = async () => {
    for (const [gone, added] of ["ad", "de", "ea", "bf"]) await flushChange(gone as string, added as string);
  };
  await attempt(harness, harness.space);
  await flushChange("c", "g");
  expect(await harness.run((tx) => scanInOrder(tx))).toEqual(["a 1 0", "f 1 0", "g 1 0"]);
  expect(harness.engine.stats.indexReads).toBe(1);
});

test("index entries that were loaded for a scan are released after three flushes or a few idle seconds", async () => {
  const harness = await openFlushed(["a"]);
  const { engine, clock } = harness;
  await attempt(harness, harness.space);
  for (const key of ["b", "c", "d"]) {
    expect(engine.stats.indexPieceBytes).toBeGreaterThan(0);
    await harness.run((tx) => writeText(tx, key, "v"));
    await engine.flusher.flushAll();
  }
  expect(engine.stats.indexPieceBytes).toBe(0);
  await attempt(harness, harness.space);
  engine.flusher.start();
  clock.advance(4000);
  await engine.indexBuilder.runRound();
  expect(engine.stats.indexPieceBytes).toBe(0);
  await harness.close();
});

test.each([false, true])(
  "a scan skips 5,000 deleted keys in many short steps but only five reads: reverse %s",
  async (isReverse) => {
    const keys = names(5001);
    const harness = await openFlushed(keys);
    const [last] = keys.splice(isReverse ? 0 : -1, 1);
    await harness.run((tx) => {
      for (const key of keys) deleteText(tx, key);
    });
    const found: string[] = [];
    let callCount = 0;
    for (
      let rest: KeySpan | undefined = { ...ALL_KEYS, isReverse, expectedCount: 1 };
      rest !== undefined;
      callCount++
    ) {
      const span: KeySpan = rest;
      rest = await harness.run((tx) =>
        tx.scanKeys(span, ({ buf, start, end }) => found.push(buf.toString("latin1", start, end)) > 0),
      );
    }
    expect(found).toEqual([last]);
    expect(callCount).toBeGreaterThan(keys.length / 128);
    expect(harness.engine.stats.indexReads).toBe(5);
  },
);

test("a scan sorts a transaction's 3,000 uncommitted keys over several steps", async () => {
  const harness = await openFlushed([]);
  await harness.run((tx) => {
    for (const key of names(3000).reverse()) writeText(tx, key, "v");
    expect(tx.scanKeys(ALL_KEYS, () => expect.unreachable())).toBe(ALL_KEYS);
    expect(scanInOrder(tx, { ...ALL_KEYS, lt: Buffer.from("k00002") })).toEqual(["k00000 1 0", "k00001 1 0"]);
  });
});

test("a scan of maximum-length keys loads only a few keys at a time", async () => {
  const harness = await openFlushed(names(12).map((name) => name.padEnd(MAX_USER_KEY_BYTES, "x")));
  await harness.run((tx) => tx.scanKeys(ALL_KEYS, () => false));
  expect(harness.engine.stats.indexPieceBytes).toBeLessThan(6 * MAX_USER_KEY_BYTES);
  expect(await harness.run((tx) => scanInOrder(tx).length)).toBe(12);
});

test("a scan in a long-running transaction sees its own writes and keys that are flushed meanwhile", async () => {
  const harness = await openFlushed(["b"]);
  await harness.run((tx) => writeText(tx, "c", "v"));
  const tx = harness.engine.beginLasting(harness.space, 1, 1);
  writeText(tx, "a", "v");
  expect(() => scanInOrder(tx)).toThrow();
  await Promise.all([tx.loadMissed(), harness.engine.flusher.flushAll()]);
  deleteText(tx, "b");
  expect(scanInOrder(tx)).toEqual(["a 1 0", "c 1 0"]);
  tx.commit();
  expect(await harness.run((next) => scanInOrder(next))).toEqual(["a 1 0", "c 1 0"]);
});
