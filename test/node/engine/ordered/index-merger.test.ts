import assert from "node:assert/strict";
import { expect, onTestFinished, test, vi } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { OperatingError } from "../../../../node/base/errors.ts";
import { Prng } from "../../../../node/base/prng.ts";
import { MERGE_TURN } from "../../../../node/engine/ordered/index-merger.ts";
import { BLOCK } from "../../../../node/engine/ordered/run-format.ts";
import { ALL_KEYS, deleteText, scanInOrder, writeText } from "../../../contract/transaction.contract.ts";
import { seeds } from "../../../support/random-budget.ts";
import { EngineHarness, type EngineHarnessOptions, SLOT } from "../../../support/storage/engine-harness.ts";
import { checkStoredIndex } from "../../../support/storage/stored-index.ts";

const nameOf = (i: number) => `k${`${i}`.padStart(5, "0")}`;
const names = (from: number, count: number) => Array.from({ length: count }, (_, i) => nameOf(from + i));
const runSizes = ({ space }: EngineHarness) => space.index?.runs.list.map(({ entryCount }) => entryCount);

async function open(options: EngineHarnessOptions = {}): Promise<EngineHarness> {
  const harness = await EngineHarness.open(options);
  harness.engine.indexes.set(harness.space, true);
  return harness;
}

async function flush(
  harness: EngineHarness,
  written: readonly string[],
  deleted: readonly string[] = [],
): Promise<void> {
  await harness.run((tx) => {
    for (const key of written) writeText(tx, key, "v");
    for (const key of deleted) deleteText(tx, key);
  });
  await harness.engine.flusher.flushAll();
}

async function mergeAll({ engine }: EngineHarness): Promise<void> {
  while (!(await engine.indexMerger.runRound()));
}

/** Runs one turn of the index merger, and frees the parts of the index that scans have loaded. */
async function takeOneTurn({ engine, space }: EngineHarness): Promise<void> {
  await engine.indexMerger.runRound(1);
  space.index?.close();
}

function shrink(limits: { entryCount: number; blockCount: number }): void {
  const before = [BLOCK.entryCount, MERGE_TURN.blockCount] as const;
  [BLOCK.entryCount, MERGE_TURN.blockCount] = [limits.entryCount, limits.blockCount];
  onTestFinished(() => {
    [BLOCK.entryCount, MERGE_TURN.blockCount] = before;
  });
}

test.each(seeds({ first: 1, count: 6 }))(
  "scans return the correct keys after each step of a long index merge: seed %i",
  async (seed) => {
    const random = new Prng(seed);
    shrink({ entryCount: 1 + random.nextBelow(5), blockCount: 1 + random.nextBelow(8) });
    let harness = await open();
    const model = new Set<string>();
    let mostMerges = 0;
    for (let round = 0; round < 150; round++) {
      const from = random.nextBelow(300);
      const written = Array.from({ length: random.nextBelow(12) }, () => nameOf(random.nextBelow(300)));
      const deleted = random.nextBelow(3) === 0 ? names(from, random.nextBelow(25)) : [];
      await flush(harness, round === 0 ? names(0, 300) : written, deleted);
      for (const key of round === 0 ? names(0, 300) : written) model.add(key);
      for (const key of deleted) model.delete(key);
      await takeOneTurn(harness);
      mostMerges = Math.max(mostMerges, harness.space.index?.merges.length ?? 0);
      if (random.nextBelow(40) === 0) harness = await harness.crash();
      const [gte, lt] = [nameOf(from), nameOf(from + random.nextBelow(100))];
      const expected = [...model].filter((key) => key >= gte && key < lt).map((key) => `${key} 1 0`);
      const span = { gte: Buffer.from(gte), lt: Buffer.from(lt), isReverse: round % 2 === 0, expectedCount: 1 };
      const found = await harness.run((tx) => scanInOrder(tx, span));
      assert.deepEqual(span.isReverse ? found.reverse() : found, expected.sort());
      if (round % 10 === 0) await checkStoredIndex(harness.store, SLOT);
    }
    expect(mostMerges).toBeGreaterThan(0);
    await mergeAll(harness);
    expect(await checkStoredIndex(harness.store, SLOT)).toEqual({ phase: "complete", entryCount: model.size });
  },
);

test.each([
  { isWritten: true, runLimit: 10, rewriteLimit: 5 },
  { isWritten: false, runLimit: 3, rewriteLimit: 14 },
])(
  "merging limits both the number of sorted runs and how often a key is rewritten: %o",
  async ({ isWritten, runLimit, rewriteLimit }) => {
    const harness = await open();
    let [mostRuns, mergedCount] = [0, 0];
    for (let i = 0; i < 256; i++) {
      await flush(harness, names(4 * i, 4));
      if (isWritten) await harness.run((tx) => writeText(tx, nameOf(0), "again"));
      const ids = new Set(harness.space.index?.runs.list.map(({ id }) => id));
      await mergeAll(harness);
      const runs = harness.space.index?.runs.list ?? [];
      for (const { id, entryCount } of runs) if (!ids.has(id)) mergedCount += entryCount;
      mostRuns = Math.max(mostRuns, runs.length);
    }
    expect(mostRuns).toBeLessThanOrEqual(runLimit);
    expect(mergedCount / 1024).toBeLessThanOrEqual(rewriteLimit);
  },
);

test("newly flushed runs are merged while a long merge is still in progress", async () => {
  shrink({ entryCount: 4, blockCount: 4 });
  const harness = await open();
  for (let i = 0; i < 4; i++) await flush(harness, names(100 * i, 100));
  await takeOneTurn(harness);
  for (let i = 0; i < 4; i++) await flush(harness, [nameOf(1000 + i)]);
  await takeOneTurn(harness);
  expect([runSizes(harness)?.length, runSizes(harness)?.at(-1)]).toEqual([6, 4]);
  await mergeAll(harness);
  expect(runSizes(harness)).toEqual([400, 4]);
});

test("a merge empties the index after all its keys are deleted", async () => {
  const harness = await open();
  await flush(harness, names(0, 100));
  await flush(harness, [], names(0, 100));
  await mergeAll(harness);
  expect([runSizes(harness), (await checkStoredIndex(harness.store, SLOT)).phase]).toEqual([[], "complete"]);
});

/** Scans until the index's runs are merged, and returns the number of scans that this took. */
async function scanUntilMerge(harness: EngineHarness): Promise<number> {
  const before = harness.space.index?.runs;
  let scanCount = 0;
  for (; harness.space.index?.runs === before; scanCount++) {
    await harness.run((tx) => tx.scanKeys({ ...ALL_KEYS, expectedCount: 1 }, () => false));
    await takeOneTurn(harness);
  }
  return scanCount;
}

test("sorted runs are merged, smallest first, once they have cost scans as much as the merge would cost", async () => {
  const harness = await open();
  for (const written of [names(0, 3000), names(3000, 300), names(3300, 30)]) await flush(harness, written);
  expect([await scanUntilMerge(harness), runSizes(harness)]).toEqual([2, [3000, 330]]);
  expect([await scanUntilMerge(harness), runSizes(harness)]).toEqual([27, [3330]]);
});

test("scans that have to skip deleted keys trigger an earlier merge", async () => {
  const harness = await open();
  await flush(harness, names(0, 1000));
  await flush(harness, [], names(0, 120));
  expect([await scanUntilMerge(harness), runSizes(harness)]).toEqual([5, [880]]);
});

test("a scan reads again if a merge has moved its keys during the read", async () => {
  const harness = await open();
  for (let i = 0; i < 4; i++) await flush(harness, [nameOf(i)]);
  const { faults } = harness.store;
  faults.delayRead = async () => {
    faults.delayRead = nextTurn;
    await mergeAll(harness);
  };
  expect(await harness.run((tx) => scanInOrder(tx))).toHaveLength(4);
  expect(runSizes(harness)).toEqual([4]);
});

test("a scan returns all keys if it starts while a merge's write is stored but not yet acknowledged", async () => {
  const harness = await open();
  for (let i = 0; i < 4; i++) await flush(harness, [nameOf(i)]);
  const { store } = harness;
  const write = store.write.bind(store);
  let scanned: Promise<readonly string[]> | undefined;
  vi.spyOn(store, "write").mockImplementationOnce(async (batch, options) => {
    await write(batch, options);
    scanned = harness.run((tx) => scanInOrder(tx));
    for (let turn = 0; turn < 10; turn++) await nextTurn();
  });
  await mergeAll(harness);
  expect(await scanned).toHaveLength(4);
});

test("an index is rebuilt after a merge fails on a full disk", async () => {
  const harness = await open();
  for (let i = 0; i < 4; i++) await flush(harness, [nameOf(i)]);
  const { engine, store, space } = harness;
  store.faults.keepsRefused = true;
  store.faults.beforeWrite = () => Promise.reject(new OperatingError("StoreFull", "no room"));
  await expect(mergeAll(harness)).rejects.toMatchObject({ code: "StoreFull" });
  store.faults.beforeWrite = async () => {};
  await engine.revert(space);
  expect(space.hasKeyIndex).toBe(false);
  for (let i = 0; i < 2; i++) {
    await engine.flusher.flushAll();
    while (!(await engine.indexBuilder.runRound()));
  }
  expect(await checkStoredIndex(store, SLOT)).toEqual({ phase: "complete", entryCount: 4 });
});

test("a delayed flush does not store an outdated list of runs after a merge has failed", async () => {
  let ceiling = Number.POSITIVE_INFINITY;
  const harness = await open({ engine: { ageTicks: 0 }, deps: { ceilingOf: () => ceiling } });
  for (let i = 0; i < 4; i++) await flush(harness, [nameOf(i)]);
  const { engine, store, space, clock } = harness;
  ceiling = 0;
  await harness.run((tx) => writeText(tx, "held", "v"));
  engine.flusher.start();
  clock.advance(250);
  while (space.frozen === undefined) await nextTurn();
  store.faults.keepsRefused = true;
  store.faults.beforeWrite = () => Promise.reject(new OperatingError("StoreFull", "no room"));
  await expect(mergeAll(harness)).rejects.toMatchObject({ code: "StoreFull" });
  const phases: string[] = [];
  store.faults.beforeWrite = async () => void phases.push((await checkStoredIndex(store, SLOT)).phase);
  await engine.flusher.flushAll();
  expect(phases).toEqual(["complete", "removing"]);
  await harness.close();
});

test("with low disk space, an index is merged only once it has more than 32 runs", async () => {
  const harness = await open({ deps: { isDiskLow: () => true } });
  const counts = [];
  for (let i = 0; i < 33; i++) {
    await flush(harness, [nameOf(i)]);
    await mergeAll(harness);
    counts.push(runSizes(harness)?.length);
  }
  expect(counts.slice(-2)).toEqual([32, 1]);
});
