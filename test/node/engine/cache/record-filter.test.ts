import assert from "node:assert/strict";
import { expect, test } from "vitest";
import { Prng } from "../../../../node/base/prng.ts";
import { RecordFilter } from "../../../../node/engine/cache/record-filter.ts";
import { readText, writeText } from "../../../contract/transaction.contract.ts";
import { EngineHarness } from "../../../support/storage/engine-harness.ts";

const KEYS = Array.from({ length: 2000 }, (_, i) => `key ${i}`);
const textOf = (key: string) => key.padEnd(500);

/** Writes four times as much data as the cache holds, and counts the reads of the database. */
async function load() {
  const harness = await EngineHarness.open({ engine: { cacheBytes: 256 * 1024 } });
  let readCount = 0;
  harness.store.faults.onReadSync = () => readCount++;
  for (const [i, key] of KEYS.entries()) {
    await harness.run((tx) => writeText(tx, key, textOf(key)));
    if (i % 100 === 99) await harness.engine.flusher.flushAll();
  }
  expect(harness.engine.stats.evictions).toBeGreaterThan(1000);
  return { harness, readCount };
}

test("at ten bits per record, the filter of evicted keys has no false negatives and under 3 percent false positives", () => {
  const filter = new RecordFilter(8192);
  const random = new Prng(1);
  const hashes = Array.from({ length: 6000 }, () => random.nextUint32());
  for (const hash of hashes) filter.add(7, hash | 0);
  expect(hashes.filter((hash) => !filter.mayHave(7, hash))).toEqual([]);
  expect(hashes.filter((hash) => filter.mayHave(8, hash)).length).toBeLessThan(180);
});

test("a bulk load of new keys causes almost no database reads", async () => {
  expect((await load()).readCount).toBeLessThan(20);
});

test.each(["as it is", "after a restart", "after a rollback to the last flush"])(
  "a slot finds all its evicted keys %s",
  async (when) => {
    let { harness } = await load();
    if (when === "after a restart") harness = await harness.crash();
    else if (when !== "as it is") {
      // The rollback removes these records from the cache without evicting them.
      for (const key of KEYS.slice(-50)) await harness.run((tx) => writeText(tx, key, "undone"));
      await harness.engine.revert(harness.space);
    }
    for (const key of KEYS) assert.equal(await harness.run((tx) => readText(tx, key)), textOf(key));
    for (const key of KEYS) await harness.run((tx) => writeText(tx, key, "again"));
    expect(harness.space.keyCount).toBe(KEYS.length);
  },
);
