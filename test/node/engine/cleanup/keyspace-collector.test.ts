/** Tests that the data of a database emptied by FLUSHDB is deleted in the background, and that other databases keep theirs. */

import { expect, test, vi } from "vitest";
import { OperatingError } from "../../../../node/base/errors.ts";
import { dataCommands } from "../../../../node/commands/registry.ts";
import { DatabaseMap } from "../../../../node/engine/format/database-map.ts";
import { bodyRange, generationRange, keyspacesRange } from "../../../../node/engine/format/key-codec.ts";
import { INTERNAL_DATABASE } from "../../../../node/meta/tables/databases.ts";
import { readText, scanAll, writeText } from "../../../contract/transaction.contract.ts";
import { EngineCommands } from "../../../support/commands/engine-commands.ts";
import { EngineHarness, TINY_CACHE_BYTES } from "../../../support/storage/engine-harness.ts";

/** Fills a database with strings, half of which have an expiry, and with values that are stored as trees. */
async function fill(harness: EngineHarness, database: number, count = 100): Promise<void> {
  const commands = new EngineCommands(harness, dataCommands);
  commands.database = database;
  for (let i = 0; i < count; i++) await commands.call("SET", `key ${i}`, database, ...(i % 2 ? ["EX", 100] : []));
  await commands.call("SET", "long", "x".repeat(40_000));
  await commands.call("ZADD", "zset", ...Array.from({ length: 400 }, (_, i) => [i, `member ${i}`]).flat());
}

function flush(harness: EngineHarness, database: number): Promise<void> {
  return harness.run((tx) => {
    tx.database = database;
    tx.flushDatabase();
  });
}

function countOf(harness: EngineHarness, database: number): Promise<number[]> {
  return harness.run((tx) => {
    tx.database = database;
    return [tx.recordCount(), tx.expiringCount(), scanAll(tx).length];
  });
}

async function collectAll({ engine }: EngineHarness): Promise<void> {
  for (const collector of [engine.keyspaces, engine.keyspaces, engine.garbage]) {
    await engine.flusher.flushAll();
    while (!(await collector.runRound()));
  }
}

async function storedKeys({ store, space }: EngineHarness): Promise<string[]> {
  const iterator = store.iterate(generationRange(space.generation));
  const entries = await iterator.next(1_000_000);
  await iterator.close();
  return entries.map(({ key }) => key.toString("hex"));
}

test.each([
  [0, 1],
  [1, 0],
  [1, 2],
])(
  "database %i is untouched when FLUSHDB deletes all records, pages and expiry entries of database %i",
  async (kept, flushed) => {
    const harness = await EngineHarness.open({ engine: { cacheBytes: TINY_CACHE_BYTES } });
    await fill(harness, kept);
    await harness.engine.flusher.flushAll();
    const before = { keys: await storedKeys(harness), sizeBytes: harness.space.sizeBytes };
    for (const isStored of [true, false, true]) {
      await fill(harness, flushed);
      if (isStored) await harness.engine.flusher.flushAll();
      const { dirtyBytes } = harness.engine.stats;
      await flush(harness, flushed);
      expect(harness.engine.stats.dirtyBytes).toBe(dirtyBytes);
      await harness.engine.keyspaces.runRound();
    }
    await collectAll(harness);
    expect({ keys: await storedKeys(harness), sizeBytes: harness.space.sizeBytes }).toEqual(before);
    expect([await countOf(harness, kept), await countOf(harness, flushed)]).toEqual([
      [102, 50, 102],
      [0, 0, 0],
    ]);
    expect([harness.space.keyCount, harness.space.expiringCount, harness.failures]).toEqual([102, 50, []]);
  },
);

test("the cleanup after FLUSHDB resumes after a crash, and deletes nothing if the FLUSHDB is rolled back", async () => {
  let harness = await EngineHarness.open();
  await fill(harness, 1);
  await harness.engine.flusher.flushAll();
  await flush(harness, 1);
  await harness.engine.keyspaces.runRound();
  expect(harness.space.keyCount).toBe(0);
  await harness.engine.revert(harness.space);
  await collectAll(harness);
  expect(await countOf(harness, 1)).toEqual([102, 50, 102]);
  await flush(harness, 1);
  await harness.engine.flusher.flushAll();
  await harness.engine.keyspaces.runRound();
  harness = await harness.crash();
  expect(harness.space.abandonedCount).toBe(102);
  await collectAll(harness);
  expect(await storedKeys(harness)).toEqual([]);
});

test("the collector deletes nothing if FLUSHDB is rolled back while it reads the records", async () => {
  const harness = await EngineHarness.open();
  await fill(harness, 1);
  await harness.engine.flusher.flushAll();
  await flush(harness, 1);
  const iterate = harness.store.iterate.bind(harness.store);
  const spy = vi.spyOn(harness.store, "iterate").mockImplementationOnce((range) => {
    const iterator = iterate(range);
    const next = (count: number) => harness.engine.revert(harness.space).then(() => iterator.next(count));
    return { next, close: () => iterator.close() };
  });
  await harness.engine.keyspaces.runRound();
  expect(spy).toHaveBeenCalled();
  expect(await countOf(harness, 1)).toEqual([102, 50, 102]);
});

test("after a large FLUSHDB, the key range is compacted once the deletions are on disk", async () => {
  const harness = await EngineHarness.open();
  await harness.run((tx) => {
    tx.database = 3;
    for (let i = 0; i < 600; i++) writeText(tx, `key ${i}`, "x".repeat(16_000));
  });
  await flush(harness, 3);
  await harness.engine.flusher.flushAll();
  const compact = vi.spyOn(harness.store, "compact");
  await harness.engine.keyspaces.runRound();
  expect([harness.space.keyCount, compact.mock.calls.length]).toEqual([0, 0]);
  await collectAll(harness);
  expect(await storedKeys(harness)).toEqual([]);
  const records = keyspacesRange(harness.space.generation, 3, 4);
  expect(compact.mock.calls).toEqual([[records], [bodyRange(records)]]);
});

test("a scan of one numbered database reads no records of the others", async () => {
  const first = await EngineHarness.open();
  for (const database of [0, 2]) await fill(first, database, 300);
  await fill(first, 1, 3);
  const harness = await first.restartOnRemoteDisk();
  const iterate = vi.spyOn(harness.store, "iterate");
  expect(await countOf(harness, 1)).toEqual([5, 1, 5]);
  expect(iterate).toHaveBeenCalledOnce();
  expect(await harness.store.iterate(...(iterate.mock.calls[0] as Parameters<typeof iterate>)).next(1000)).toHaveLength(
    5,
  );
});

test("an expiry event names the key's database after SWAPDB, and is omitted after FLUSHDB", async () => {
  const harness = await EngineHarness.open();
  const { expirer, flusher } = harness.engine;
  const reported: string[] = [];
  expirer.listeners.push((_, database, key) => reported.push(`${database} ${key}`));
  for (const database of [0, 1, 2]) await fill(harness, database, 2);
  await flusher.flushAll();
  await fill(harness, 3, 2);
  await harness.run((tx) => tx.swapDatabases(1, 9));
  await flush(harness, 2);
  harness.space.advanceTime(harness.nowMs + 100_000);
  await expirer.runRound();
  expect([reported.sort(), expirer.expiredCount]).toEqual([["0 key 1", "3 key 1", "9 key 1"], 3]);
  expect([await countOf(harness, 9), harness.space.expiringCount]).toEqual([[3, 0, 3], 0]);
});

test("FLUSHALL keeps the keys of the internal database", async () => {
  const harness = await EngineHarness.open();
  await fill(harness, 4);
  const { generation } = harness.space;
  await harness.run((tx) => tx.flushAll());
  expect([harness.space.generation > generation, harness.space.databases]).toEqual([true, undefined]);
  const commands = new EngineCommands(harness, dataCommands);
  commands.database = INTERNAL_DATABASE;
  await commands.call("SET", "library", "x".repeat(50_000));
  await fill(harness, 0);
  await harness.run((tx) => tx.flushAll());
  await collectAll(harness);
  expect([await commands.call("GET", "library"), harness.space.keyCount]).toEqual(["x".repeat(50_000), 1]);
  expect(await harness.run((tx) => readText(tx, "library"))).toBeUndefined();
});

test("key space numbers wrap around at 2^32 and skip the numbers in use", () => {
  const first = DatabaseMap.first({ keyCount: 0, expiringCount: 0 }).toRecord();
  const map = new DatabaseMap({ ...first, nextKeyspace: 2 ** 32 - 1 });
  const numbers = [0, 1, 2].map(() => {
    map.flush(5);
    return map.keyspaces[5];
  });
  expect(numbers).toEqual([2 ** 32 - 1, 5, 17]);
});

test("the deletions stop at the limit of dirty data while the disk is full", async () => {
  const harness = await EngineHarness.open({ engine: { dirtyLimitBytes: 16 * 1024 } });
  const { engine, store, space } = harness;
  await fill(harness, 0, 1);
  await fill(harness, 1, 3000);
  await engine.flusher.flushAll();
  await flush(harness, 1);
  store.faults.beforeWrite = () => Promise.reject(new OperatingError("StoreFull", "no room"));
  await expect(engine.flusher.flushAll()).rejects.toThrow();
  const countBefore = space.abandonedCount;
  await engine.keyspaces.runRound();
  expect(countBefore - space.abandonedCount).toBe(1024);
});
