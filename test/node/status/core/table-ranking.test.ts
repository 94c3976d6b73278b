import { expect, inject, test } from "vitest";
import { Prng } from "../../../../node/base/prng.ts";
import { HALF_LIFE_MS, rankTables } from "../../../../node/status/core/table-ranking.ts";

const ROUND_MS = 15_000;

function setUp(count: number, limit: number) {
  const tables = Array.from({ length: count }, () => ({ measures: [0, 0], score: 0, isChosen: false }));
  /** Ranks the tables by `measuresOf`, and returns the indexes of the chosen ones. */
  return (measuresOf: (table: number) => number[], elapsedMs = ROUND_MS) => {
    for (const [i, table] of tables.entries()) table.measures = measuresOf(i);
    rankTables(tables, { limit, elapsedMs, leastTotals: [1500, 1_000_000] });
    return tables.flatMap(({ isChosen }, i) => (isChosen ? [i] : []));
  };
}

test("both the busiest and the largest table get their own metric series", () => {
  const round = setUp(50, 2);
  expect(round((i) => [i === 17 ? 9000 : 100, i === 33 ? 5e12 : 1e9])).toEqual([17, 33]);
});

test("a table that becomes busy gets its own series at the next update", () => {
  const round = setUp(1000, 100);
  expect(round(() => [1000, 1e6])).not.toContain(999);
  expect(round((i) => [i === 999 ? 20_000 : 1000, 1e6])).toContain(999);
});

test("the chosen tables do not change because of noise in similar loads", () => {
  const random = new Prng(inject("seed"));
  const round = setUp(200, 20);
  const noisy = () => [500 + random.nextBelow(1000), 0];
  const first = round(noisy);
  for (let i = 0; i < 500; i++) expect(round(noisy)).toEqual(first);
});

test("single commands on an idle node do not change the chosen tables", () => {
  const round = setUp(20, 2);
  for (let busy = 0; busy < 20; busy++) expect(round((i) => [Number(i === busy), 0])).toEqual([0, 1]);
});

test("a table that becomes idle loses its own series only after a delay", () => {
  const round = setUp(2, 1);
  expect(round((i) => [i === 0 ? 9000 : 0, 0])).toEqual([0]);
  const second = (i: number) => [i === 1 ? 9000 : 0, 0];
  expect(round(second, HALF_LIFE_MS / 2)).toEqual([0]);
  expect(round(second, HALF_LIFE_MS)).toEqual([1]);
});
