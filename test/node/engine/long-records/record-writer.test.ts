/** Tests when the engine splits a long record into a head and a body, and that a body never outlives its record. */

import { expect, test, vi } from "vitest";
import { bodyRange, generationRange } from "../../../../node/engine/format/key-codec.ts";
import { RECORD_LIST } from "../../../../node/engine/format/record-format.ts";
import type { Transaction } from "../../../../node/engine/transaction.ts";
import { deleteText, readText, scanAll, writeText } from "../../../contract/transaction.contract.ts";
import { EngineHarness } from "../../../support/storage/engine-harness.ts";
import { countLongRecords } from "../../../support/storage/stored-halves.ts";

const LONG = "x".repeat(8000);

/** Runs the transactions, flushes, and returns the number of records that have a body. */
async function flushAfter(harness: EngineHarness, ...bodies: ((tx: Transaction) => void)[]): Promise<number> {
  for (const body of bodies) await harness.run(body);
  await harness.engine.flusher.flushAll();
  return await countLongRecords(harness.store, harness.space.generation);
}

const set = (value: string) => (tx: Transaction) => writeText(tx, "k", value);
const remove = (tx: Transaction) => deleteText(tx, "k");
const setList = (sizeBytes: number) => (tx: Transaction) =>
  tx.writeRecord(
    { buf: Buffer.from("l"), start: 0, end: 1 },
    Buffer.of(RECORD_LIST),
    Buffer.alloc(sizeBytes),
    0,
    sizeBytes,
  );

test("a record is split only if it is long", async () => {
  const harness = await EngineHarness.open();
  expect(await flushAfter(harness, set("short"), setList(2000))).toBe(0);
  expect(await flushAfter(harness, set(LONG))).toBe(1);
  expect(await flushAfter(harness, setList(2049))).toBe(2);
});

test.each([
  ["is deleted", [remove], 0],
  ["becomes short", [set("a")], 0],
  ["becomes short and changes again", [set("a"), set("b".repeat(500)), remove, set("c")], 0],
  ["becomes short and long again", [remove, set("a"), set(`${LONG}y`)], 1],
])("no orphaned body remains after a long record %s", async (_, changes, count) => {
  for (const isCached of [true, false]) {
    const first = await EngineHarness.open();
    await flushAfter(first, set(LONG));
    expect(await flushAfter(isCached ? first : await first.crash(), ...changes)).toBe(count);
  }
});

test("FLUSHDB after SWAPDB deletes the long records of the flushed database only", async () => {
  const harness = await EngineHarness.open();
  const fill = (tx: Transaction) => {
    for (const [i, database] of [0, 1, 1].entries()) {
      tx.database = database;
      writeText(tx, `k${i}`, LONG);
    }
  };
  await flushAfter(harness, fill);
  expect(
    await flushAfter(
      harness,
      (tx) => tx.swapDatabases(0, 1),
      (tx) => tx.flushDatabase(),
    ),
  ).toBe(3);
  while (!(await harness.engine.keyspaces.runRound()));
  expect(await flushAfter(harness)).toBe(1);
});

test("a long record's missing body is reported as damage by a read, but does not affect scans, samples or size checks", async () => {
  const first = await EngineHarness.open();
  await flushAfter(first, set(LONG));
  const { store } = first;
  const batch = store.newBatch();
  for (const { key } of await store.iterate(bodyRange(generationRange(first.space.generation))).next(9))
    batch.delete(key);
  await store.write(batch, { sync: true });
  const onDamage = vi.fn();
  const harness = await first.crash({ deps: { onDamage, onUnwritable: () => {} } });
  const { engine, space } = harness;
  expect(await harness.run((tx) => scanAll(tx))).toEqual([["k", "xxxxxxxx"]]);
  const request = { count: 1, among: "all", nowMs: 0, random: 0 } as const;
  expect(await engine.sampler.sample(space, request)).toMatchObject([{ sizeBytes: 8002 }]);
  await engine.verifySize(space, new AbortController().signal);
  expect([space.sizeBytes, onDamage.mock.calls.length]).toEqual([8002, 0]);
  harness.slowReads(1000);
  for (let i = 0; !engine.stats.isReadAsynchronous; i++) await harness.run((tx) => readText(tx, `none ${i}`));
  await expect(harness.run((tx) => readText(tx, "k"))).rejects.toMatchObject({ code: "StoreCorrupt" });
  expect([onDamage.mock.calls.length, harness.failures]).toEqual([1, []]);
});
