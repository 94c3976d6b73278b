/** Commands whose records are read on the thread pool, many at a time. */

import assert from "node:assert/strict";
import { expect, onTestFinished, test, vi } from "vitest";
import { nextTurn } from "../../../node/base/clock.ts";
import { Prng } from "../../../node/base/prng.ts";
import { OverlayTransaction } from "../../../node/engine/transactions/overlay-transaction.ts";
import { seeds } from "../../support/random-budget.ts";
import { TestDataPlane, TestDisk } from "../../support/storage/test-data-plane.ts";

const KEY_COUNT = 300;
const DATABASES = [0, 3];

const firstValue = (database: number, key: number): string => `${database} ${key}`.padEnd(300, ".");
const bulk = (text: string | undefined): string => (text === undefined ? "$-1\r\n" : `$${text.length}\r\n${text}\r\n`);

function runIn(node: TestDataPlane, database: number, ...parts: string[]): Promise<string> {
  node.database = database;
  return node.run(0, ...parts);
}

/** Starts a node with a small, empty cache, which has already detected that its disk is remote. */
async function startCold(): Promise<TestDataPlane> {
  const options = { cacheBytes: 64 * 1024, segmentBytes: 1_000_000 };
  const before = await new TestDataPlane(new TestDisk(), options).lead(1);
  for (const database of DATABASES) {
    for (let i = 0; i < KEY_COUNT; i++) await runIn(before, database, "SET", `k${i}`, firstValue(database, i));
  }
  await before.endTurn();
  await before.plane.stop();
  const node = await new TestDataPlane(before.disk, options).lead(1);
  node.disk.store.faults.onReadSync = () => node.clock.advance(1);
  for (let i = 0; !node.plane.engine.stats.isReadAsynchronous; i++) await node.run(0, "GET", `none ${i}`);
  return node;
}

test("while other disk reads are pending, a command loads its record first and executes only once", async () => {
  const node = await startCold();
  const { misses } = node.plane.engine.stats;
  const readRecord = vi.spyOn(OverlayTransaction.prototype, "readRecord");
  onTestFinished(() => readRecord.mockRestore());
  const keys = Array.from({ length: 20 }, (_, i) => i);
  const replies = await Promise.all(keys.map((i) => node.run(0, "GET", `k${i}`)));
  expect(replies).toEqual(keys.map((i) => bulk(firstValue(0, i))));
  // No read is pending when the first command starts, so only that command runs, misses and runs again.
  expect([readRecord.mock.calls.length, node.plane.engine.stats.misses - misses]).toEqual([21, 20]);
  await node.plane.stop();
});

test("a pending disk read does not resurrect a key that FLUSHALL deleted meanwhile", async () => {
  const node = await startCold();
  const read = node.run(0, "GET", "k1");
  await node.run(0, "FLUSHALL");
  expect([await read, await node.run(0, "GET", "k1")]).toEqual([bulk(undefined), bulk(undefined)]);
  await node.endTurn();
  await node.plane.stop();
});

test.each(seeds({ first: 1, count: 3 }))(
  "clients read their own writes to uncached keys during concurrent flushes: seed %i",
  async (seed) => {
    const node = await startCold();
    const random = new Prng(seed);
    const clientCount = 10;
    node.disk.store.faults.delayRead = async () => {
      for (let left = random.nextBelow(4); left > 0; left--) await nextTurn();
    };
    const work = async (client: number): Promise<void> => {
      const model = new Map<string, string | undefined>();
      for (let step = 0; step < 300; step++) {
        const database = DATABASES[random.nextBelow(DATABASES.length)] as number;
        const key = client + clientCount * random.nextBelow(KEY_COUNT / clientCount);
        const name = `${database} ${key}`;
        const value = model.has(name) ? model.get(name) : firstValue(database, key);
        const written = `${step}`.padEnd(random.nextBelow(600), "w");
        const choices = [
          { parts: ["GETSET", `k${key}`, written], next: written },
          { parts: ["GETDEL", `k${key}`], next: undefined },
        ];
        const { parts, next } = choices[random.nextBelow(6)] ?? { parts: ["GET", `k${key}`], next: value };
        assert.equal(await runIn(node, database, ...parts), bulk(value), `${parts[0]} of ${name}`);
        model.set(name, next);
        if (random.nextBelow(40) > 0) continue;
        await node.endTurn();
        await node.plane.engine.flusher.flushAll();
      }
    };
    await Promise.all(Array.from({ length: clientCount }, (_, client) => work(client)));
    expect([node.fatals, node.plane.engine.stats.evictions > 500]).toEqual([[], true]);
    await node.endTurn();
    await node.plane.stop();
  },
);
