import { expect, test } from "vitest";
import { Chain, PAGE_BYTES, type SubFilter } from "../../../../node/datatypes/bloom/chain.ts";

/** Returns the false-positive rate of a full sub-filter, assuming a Poisson distribution of items over its blocks. */
function expectedRate({ capacity, blockCount, blockBytes, hashCount }: SubFilter): number {
  const rateWith = (count: number) => (1 - (1 - 1 / (8 * blockBytes)) ** (hashCount * count)) ** hashCount;
  if (blockCount === 1) return rateWith(capacity);
  const mean = capacity / blockCount;
  let rate = 0;
  for (let count = 1, logShare = -mean; count < 4 * mean; count++) {
    logShare += Math.log(mean / count);
    if (logShare > -80) rate += Math.exp(logShare) * rateWith(count);
  }
  return rate;
}

function subFiltersOf(chain: Chain): SubFilter[] {
  const all: SubFilter[] = [];
  for (let next = chain.at(0); next !== undefined; next = chain.at(all.length)) all.push(next);
  return all;
}

test.each([0.25, 0.18, 0.05, 0.01, 1e-3, 1e-4, 1e-6, 1e-9, 1e-13, 1e-18])(
  "a fully scaled Bloom filter stays below an error rate of %d, and none of its blocks crosses a page boundary",
  (errorRate) => {
    for (const [capacity, expansion] of [
      [1, 2],
      [1_000_000, 0],
      [100, 7],
      [2_000_000, 1],
      [20, 1],
    ] as const) {
      const all = subFiltersOf(new Chain({ errorRate, capacity, expansion }));
      expect(all.reduce((sum, one) => sum + expectedRate(one), 0)).toBeLessThan(errorRate);
      const misplaced = all.filter(({ start, end, blockCount, blocksPerPage, blockBytes, hashCount }, index) => {
        const isInPage = (start % PAGE_BYTES) + blocksPerPage * blockBytes <= PAGE_BYTES;
        const lastEnd = start + (blockCount / blocksPerPage - 1) * PAGE_BYTES + blocksPerPage * blockBytes;
        return !isInPage || lastEnd > end || start < (all[index - 1]?.end ?? 32) || hashCount > 80;
      });
      expect(misplaced).toEqual([]);
    }
  },
);

test("the sizes of sub-filters do not change, because stored filters depend on them", () => {
  const shapes = [0.01, 1e-6].flatMap((errorRate) => {
    const chain = new Chain({ errorRate, capacity: 100, expansion: 10 });
    return [0, 2, 5].map((index) => Object.values(chain.at(index) ?? {}).join(" "));
  });
  expect(shapes).toMatchInlineSnapshot(`
    [
      "32 184 1 1 152 8 100 100",
      "4084 24504 40 8 510 10 10000 11100",
      "2401392 25018584 44304 8 510 12 10000000 11111100",
      "32 423 1 1 391 21 100 100",
      "12252 57176 11 1 4084 24 10000 11100",
      "5080496 51744280 11426 1 4084 25 10000000 11111100",
    ]
  `);
});
