import { expect, test } from "vitest";
import { LoadedRanges, type ScanStart } from "../../../../node/engine/reads/loaded-range.ts";
import type { ReadPath } from "../../../../node/engine/reads/read-path.ts";
import { RecordPack } from "../../../../node/engine/reads/record-pack.ts";
import { MISS } from "../../../../node/engine/transaction.ts";
import { Misses } from "../../../../node/engine/transactions/misses.ts";
import { EngineHarness } from "../../../support/storage/engine-harness.ts";

/** Creates a `Misses` whose reads are only recorded in `loads`, and never executed. */
function record(): { misses: Misses; loads: unknown[]; ranges: LoadedRanges } {
  const loads: unknown[] = [];
  const reads = {
    isSuspect: () => false,
    mode: { isAsynchronous: true },
    shouldMiss: (isForcedSync: boolean) => !isForcedSync,
    load: async (entry: { readonly hash: number }) => void loads.push(entry.hash),
    ranges: new LoadedRanges(),
    loadRange: async ({ fromHash }: ScanStart, limit: number) => void loads.push([fromHash, limit]),
  };
  return { misses: new Misses(reads as unknown as ReadPath, false), loads, ranges: reads.ranges };
}

function missed(attempt: () => unknown): void {
  let thrown: unknown;
  try {
    attempt();
  } catch (error) {
    thrown = error;
  }
  expect(thrown).toBe(MISS);
}

test("load() fetches a missed record exactly once", async () => {
  const { misses, loads } = record();
  const { space } = await EngineHarness.open();
  const nothing = Buffer.alloc(0);
  missed(() => misses.missEntry({ space, pageFlag: 0, hash: 7, key: nothing, databaseKey: nothing }));
  await misses.load();
  expect(loads).toEqual([7]);
  expect(() => misses.load()).toThrow("something was missed");
});

test("a read does not raise a cache miss once synchronous reads are forced", () => {
  const { misses } = record();
  expect(misses.mustMiss(Buffer.of(1))).toBe(true);
  misses.isForcedSync = true;
  expect([misses.mustMiss(Buffer.of(1)), misses.count]).toEqual([false, 2]);
});

test("a scan loads a larger batch of records when its previous batch was not enough", async () => {
  const { misses, loads, ranges } = record();
  const { space } = await EngineHarness.open();
  expect(misses.rangeFrom({ space, keyspace: 0, fromHash: 5 })).toBeUndefined();
  space.isComplete = false;
  missed(() => misses.rangeFrom({ space, keyspace: 0, fromHash: 5 }));
  await misses.load();
  const { generation, settleCount } = space;
  const short = { space, keyspace: 0, generation, settleCount, fromHash: 5, limit: 128, pack: new RecordPack() };
  ranges.add(short);
  expect(misses.rangeFrom({ space, keyspace: 0, fromHash: 5 })).toBe(short);
  missed(() => misses.missRange({ space, keyspace: 0, fromHash: 5 }));
  await misses.load();
  missed(() => misses.missRange({ space, keyspace: 0, fromHash: 9 }));
  await misses.load();
  // When a flush makes a large batch stale, the scan loads a batch of the same size again.
  ranges.add({ ...short, limit: 8192 });
  space.settleCount++;
  missed(() => misses.rangeFrom({ space, keyspace: 0, fromHash: 5 }));
  await misses.load();
  expect(loads).toEqual([
    [5, 128],
    [5, 1024],
    [9, 1024],
    [5, 8192],
  ]);
});

test("a large batch of scanned records is released after the scan, unless the command is about to be retried", async () => {
  const { misses, ranges } = record();
  const { space } = await EngineHarness.open();
  space.isComplete = false;
  const { generation, settleCount } = space;
  const long = { space, keyspace: 0, generation, settleCount, fromHash: 5, limit: 8192, pack: new RecordPack() };
  ranges.add(long);
  misses.noteScanned(long);
  missed(() => misses.rangeFrom({ space, keyspace: 0, fromHash: 0 }));
  misses.forget();
  expect(misses.rangeFrom({ space, keyspace: 0, fromHash: 5 })).toBe(long);
  misses.noteScanned(long);
  misses.forget();
  missed(() => misses.rangeFrom({ space, keyspace: 0, fromHash: 5 }));
});
