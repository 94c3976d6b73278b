/** Tests the time series that the console records for its charts. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { HistoryBook, MAX_SAMPLES } from "../../../../console/server/core/history.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import { budget } from "../../../support/random-budget.ts";
import { IDLE_LOAD, nodeReply, snapshotOf, tableReply } from "./snapshots.ts";

test("the chart history has gaps for times when no tab was open, and for times before a table existed", () => {
  const book = new HistoryBook();
  const later = snapshotOf({ tables: [tableReply(7), tableReply(1)] });
  book.add(snapshotOf(), 1000);
  book.add(snapshotOf(), 1100);
  book.add(later, 60_000);
  expect(book.read()).toMatchObject({
    timesMs: [1000, 2000, 60_000],
    opsPerSecond: [15, null, 15],
    memoryBytes: [300, null, 300],
    p99Ms: [null, null, null],
  });
  expect(book.read(tableReply(1).id).diskBytes).toEqual([1, null, 1]);
  expect(book.read(tableReply(7).id).diskBytes).toEqual([null, null, 7]);
});

test("the chart history keeps only the newest MAX_SAMPLES samples", () => {
  const book = new HistoryBook();
  for (let i = 1; i <= 2 * MAX_SAMPLES; i++) book.add(snapshotOf(), 900 * i);
  const { timesMs } = book.read();
  expect([timesMs.length, timesMs.at(-1)]).toEqual([MAX_SAMPLES, 1800 * MAX_SAMPLES]);
});

test("the chart history has increasing times and series of equal length, however the clock jumps", async () => {
  const property = fc.property(fc.array(fc.integer({ min: -20_000, max: 40_000 }), { maxLength: 40 }), (steps) => {
    const book = new HistoryBook();
    let nowMs = 1_000_000;
    for (const step of steps) {
      nowMs += step;
      book.add(snapshotOf(), nowMs);
    }
    const history = book.read();
    expect(history.timesMs).toEqual([...new Set(history.timesMs)].sort((a, b) => a - b));
    for (const column of Object.values(history)) expect(column).toHaveLength(history.timesMs.length);
  });
  await fc.assert(property, { numRuns: budget(50) });
});

test("a node's chart shows the commands that it executes, and the cluster's chart counts a forwarded command once", () => {
  const book = new HistoryBook();
  const memory = { usedBytes: 60, limitBytes: 90 };
  const leader = nodeReply(0, { load: { ...IDLE_LOAD, opsPerSecond: 0, executedPerSecond: 700, memory } });
  const old = nodeReply(1, { load: { ...IDLE_LOAD, opsPerSecond: 1000 } });
  const down = nodeReply(2, { isAlive: false });
  book.add(snapshotOf({ nodes: [leader, old, down] }), 1000);
  expect(book.read(leader.id)).toMatchObject({ opsPerSecond: [700], memoryBytes: [60] });
  expect(book.read(old.id)).toMatchObject({ opsPerSecond: [1000], memoryBytes: [100] });
  expect(book.read(down.id)).toMatchObject({ opsPerSecond: [null], memoryBytes: [null] });
  expect(book.read().opsPerSecond).toEqual([1000]);
});

test("the eviction rate has no spike when a node goes down, returns or restarts", () => {
  const book = new HistoryBook();
  const table = tableReply(1, { spec: tableSpec({ quota: { maxBytes: 1, evictionPolicy: "allkeys-lru" } }) });
  const evicting = (evictedKeys: number | null, number: number) => {
    const quota = {
      table: table.id,
      isFull: false,
      isThrottled: false,
      opsPerSecond: 0,
      evictedKeys: evictedKeys ?? 0,
    };
    return nodeReply(number, { isAlive: evictedKeys !== null, load: { ...IDLE_LOAD, quotas: [quota] } });
  };
  // Each of two nodes evicts ten keys a second. The second is down for a while, and then restarts.
  for (const [second, count] of [5000, 5010, null, 5030, 0, 10].entries())
    book.add(snapshotOf({ tables: [table], nodes: [10 * second, count].map(evicting) }), 1000 * second);
  expect(book.read(table.id).evictionsPerSecond).toEqual([null, 20, 10, 20, 10, 20]);
});
