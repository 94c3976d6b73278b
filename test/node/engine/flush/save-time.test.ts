import { expect, test } from "vitest";
import { codeOf, OperatingError } from "../../../../node/base/errors.ts";
import { writeText } from "../../../contract/transaction.contract.ts";
import { EngineHarness } from "../../../support/storage/engine-harness.ts";

const TICK_MS = 100;
const OPTIONS = { engine: { tickMs: TICK_MS, ageTicks: 5 } };

async function pass(harness: EngineHarness, ticks: number): Promise<void> {
  for (let i = 0; i < ticks; i++) {
    harness.clock.advance(TICK_MS);
    for (let turn = 0; turn < 10; turn++) await new Promise((resolve) => setImmediate(resolve));
  }
}

test("the last-save time is the time up to which all writes are in the database", async () => {
  const harness = await EngineHarness.open(OPTIONS);
  const { engine, clock, space } = harness;
  const { saveTime } = engine.flusher;
  engine.flusher.start();
  const startMs = clock.wallMs();
  expect(saveTime.lastMs).toBe(startMs);
  await pass(harness, 20);
  expect(saveTime.lastMs).toBe(startMs);
  const other = engine.openSlot({ table: 1, slot: 1, hashKey: space.hashKey }, 1);
  await harness.run((tx) => writeText(tx, "a", "1"));
  await pass(harness, 3);
  const secondMs = clock.wallMs();
  await harness.runOn(other, (tx) => writeText(tx, "b", "1"));
  // The first slot's change is old enough to be flushed, but the second slot's change is not.
  await pass(harness, 3);
  expect([engine.durableIndex(space), engine.durableIndex(other)]).toEqual([1, 0]);
  expect(saveTime.lastMs).toBe(secondMs);
  await pass(harness, 10);
  const allMs = saveTime.lastMs;
  expect(allMs).toBeGreaterThan(secondMs);
  await pass(harness, 10);
  expect(saveTime.lastMs).toBe(allMs);
  await engine.abandon();
});

test("flushAll advances the last-save time even if there is nothing to write", async () => {
  const harness = await EngineHarness.open(OPTIONS);
  harness.clock.advance(5000);
  await harness.engine.flusher.flushAll();
  expect(harness.engine.flusher.saveTime.lastMs).toBe(harness.clock.wallMs());
  await harness.engine.abandon();
});

test("the last-save time does not advance while a full disk blocks the flush", async () => {
  const harness = await EngineHarness.open({ ...OPTIONS, deps: { makeDiskRoom: () => false } });
  const { engine, clock } = harness;
  engine.flusher.start();
  const startMs = clock.wallMs();
  harness.store.faults.beforeWrite = () => Promise.reject(new OperatingError("StoreFull", "no room"));
  await harness.run((tx) => writeText(tx, "a", "1"));
  await pass(harness, 20);
  expect(engine.flusher.saveTime.lastMs).toBe(startMs);
  await engine.abandon();
});

test("a flush that the log refuses rejects, and the last-save time stays", async () => {
  const syncExecuted = () => Promise.reject(new OperatingError("LogRefused", "the append failed"));
  const harness = await EngineHarness.open({ deps: { log: { syncExecuted } } });
  const { flusher } = harness.engine;
  const startMs = flusher.saveTime.lastMs;
  await harness.run((tx) => writeText(tx, "a", "1"));
  harness.clock.advance(5000);
  await expect(flusher.flushAll()).rejects.toMatchObject({ code: "LogRefused" });
  await expect(flusher.flush(harness.space)).rejects.toMatchObject({ code: "LogRefused" });
  expect([flusher.saveTime.lastMs, harness.failures]).toEqual([startMs, []]);
});

test("writes that a rollback has yet to replay hold back a save and the last-save time", async () => {
  const harness = await EngineHarness.open(OPTIONS);
  const { engine, clock, space } = harness;
  const { flusher } = engine;
  flusher.start();
  const startMs = clock.wallMs();
  for (const key of ["acknowledged", "refused"]) await harness.run((tx) => writeText(tx, key, "1"));
  await pass(harness, 2);
  await engine.revert(space, 1);
  const other = engine.openSlot({ table: 1, slot: 1, hashKey: space.hashKey }, 1);
  await harness.runOn(other, (tx) => writeText(tx, "b", "1"));
  const saved = flusher.flushAll().then(() => engine.durableIndex(space));
  await pass(harness, 3);
  expect([engine.durableIndex(other), flusher.saveTime.lastMs]).toEqual([1, startMs]);
  await harness.run((tx) => writeText(tx, "acknowledged", "1"));
  await pass(harness, 2);
  expect(await saved).toBe(1);
  expect(flusher.saveTime.lastMs).toBeGreaterThan(startMs);
  await engine.abandon();
});

test("a save that waits for a commit rejects if the flusher stops", async () => {
  const harness = await EngineHarness.open({ ...OPTIONS, deps: { commitIndexOf: () => 0 } });
  await harness.run((tx) => writeText(tx, "a", "1"));
  const saved = harness.engine.flusher.flushAll().catch(codeOf);
  await harness.engine.abandon();
  await pass(harness, 2);
  expect(await saved).toBe("NotCommitted");
});
