import { describe, expect, test } from "vitest";
import { Prng } from "../../../../node/base/prng.ts";
import { readText, writeText } from "../../../contract/transaction.contract.ts";
import { EngineHarness } from "../../../support/storage/engine-harness.ts";

/** This cache holds about 900 of the test's records. */
const ENGINE = { cacheBytes: 512 * 1024 };
const KEY_COUNT = 6000;

const textOf = (i: number): string => `${i}`.padEnd(450, ".");

describe.each([
  ["on the main thread", 0],
  ["on the thread pool", 1000],
])("with reads %s", (_, latencyUs) => {
  /** Opens an engine with a cold cache. The returned `read` checks the values, and counts those that came from the database. */
  async function open() {
    const before = await EngineHarness.open();
    await before.run((tx) => {
      for (let i = 0; i < KEY_COUNT; i++) writeText(tx, `k${i}`, textOf(i));
    });
    await before.engine.flusher.flushAll();
    const harness = await before.crash({ engine: ENGINE });
    harness.slowReads(latencyUs);
    const diskReads = () => harness.engine.stats.misses;
    const read = async (from: number, count: number): Promise<number> => {
      const start = diskReads();
      for (let i = from; i < from + count; i++) {
        if ((await harness.run((tx) => readText(tx, `k${i}`))) !== textOf(i)) expect.unreachable(`k${i} is wrong`);
      }
      return diskReads() - start;
    };
    return { harness, read, diskReads };
  }

  test("one pass over all keys does not evict the working set", async () => {
    const { read } = await open();
    for (let round = 0; round < 2; round++) await read(0, 400);
    await read(400, 1000);
    for (let round = 0; round < 2; round++) await read(0, 400);
    expect(await read(1400, KEY_COUNT - 1400)).toBe(KEY_COUNT - 1400);
    expect(await read(0, 400)).toBeLessThan(40);
  });

  test("writing a recently read key needs no disk read, even if the cache is full", async () => {
    const { harness, read, diskReads } = await open();
    await read(1000, 2000);
    await read(0, 50);
    const start = diskReads();
    for (let i = 0; i < 50; i++) await harness.run((tx) => writeText(tx, `k${i}`, "new"));
    expect(diskReads() - start).toBe(0);
    await read(3000, 2000);
    expect(await harness.run((tx) => readText(tx, "k7"))).toBe("new");
  });

  test("a new working set replaces the old one in a full cache", async () => {
    const { read } = await open();
    for (let round = 0; round < 3; round++) await read(1000, 1000);
    for (let round = 0; round < 4; round++) await read(0, 500);
    expect(await read(0, 500)).toBeLessThan(50);
  });

  test("a Zipf workload has a miss rate below the 28 % of plain second-chance eviction", async () => {
    const { read } = await open();
    const random = new Prng(1);
    const zipf = () => Math.floor(KEY_COUNT ** (random.nextUint32() / 2 ** 32)) - 1;
    let missCount = 0;
    for (let i = 0; i < 10_000; i++) await read(zipf(), 1);
    for (let i = 0; i < 10_000; i++) missCount += await read(zipf(), 1);
    expect(missCount).toBeLessThan(2600);
  });
});
