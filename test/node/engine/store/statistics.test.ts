import { randomBytes } from "node:crypto";
import * as fc from "fast-check";
import { expect, onTestFinished, test } from "vitest";
import { RocksStore } from "../../../../node/engine/rocksdb/rocksdb-store.ts";
import { parseStatistics } from "../../../../node/engine/rocksdb/statistics-text.ts";
import { NO_STATISTICS } from "../../../../node/engine/store/statistics.ts";
import { budget } from "../../../support/random-budget.ts";
import { SMALL_TUNING } from "../../../support/storage/disk-stores.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";
import { waitFor } from "../../../support/wait-for.ts";

test("RocksDB counts compactions and write stalls, and keeps the counts when it is reopened", async () => {
  const location = makeFolder();
  const tuning = { ...SMALL_TUNING, memtableBytes: 64 * 1024 };
  const store = new RocksStore({ location, tuning });
  await store.open();
  onTestFinished(() => store.close());
  expect(await store.statistics()).toEqual(NO_STATISTICS);
  // Each batch fills a memtable, so the writes outrun the flushes.
  const overload = async () => {
    for (let round = 0; round < 20; round++) {
      const batch = store.newBatch();
      for (let i = 0; i < 70; i++) batch.put(randomBytes(8), randomBytes(1000));
      await store.write(batch, { sync: false });
    }
    const { compactionCount, compactionMs, stallCount, stallMs } = await store.statistics();
    return Math.min(compactionCount, compactionMs, stallCount, stallMs) > 0;
  };
  await waitFor(overload, { what: "a compaction and a stall" });
  const before = await store.statistics();
  await store.close();
  await expect(store.statistics()).rejects.toMatchObject({ code: "StoreFailed" });
  await store.open();
  const after = await store.statistics();
  for (const name of ["compactionCount", "compactionMs", "stallCount", "stallMs"] as const) {
    expect(after[name]).toBeGreaterThanOrEqual(before[name]);
  }
});

const CF_STATS = `
Priority    Files   Size     Score Comp(sec) CompMergeCPU(sec) Comp(cnt) Avg(sec)
Bottom      0/0    0.00 KB   0.0      2.00              0.10         1    2.000
 Low      0/0      0.00 KB   0.0      1.25              0.10         5    0.250
High      0/0      0.00 KB   0.0      9.00              0.10        90    0.100
Write Stall (count): memtable-limit-stops: 1, total-delays: 3, total-stops: 1
`;
const DB_STATS = "Cumulative stall: 01:02:3.004 H:M:S, 2.7 percent\nInterval stall: 00:00:9.000 H:M:S, 2.7 percent\n";

test("parseStatistics does not count flushes as compactions, and counts both write delays and stops as stalls", () => {
  const expected = { compactionCount: 6, compactionMs: 3250, stallCount: 4, stallMs: 3_723_004 };
  expect(parseStatistics(CF_STATS, DB_STATS)).toEqual(expected);
});

test("parseStatistics returns finite, non-negative numbers for garbled input", async () => {
  const damaged = (text: string) =>
    fc
      .tuple(fc.nat(text.length), fc.nat(30), fc.string())
      .map(([at, cut, put]) => text.slice(0, at) + put + text.slice(at + cut));
  await fc.assert(
    fc.property(damaged(CF_STATS), damaged(DB_STATS), (cfStats, dbStats) =>
      Object.values(parseStatistics(cfStats, dbStats)).every((value) => Number.isFinite(value) && value >= 0),
    ),
    { numRuns: budget(300) },
  );
});
