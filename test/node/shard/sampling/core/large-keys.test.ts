import { expect, test } from "vitest";
import { LargeKeys, MAX_CANDIDATES } from "../../../../../node/shard/sampling/core/large-keys.ts";

const candidate = (key: string, sizeBytes: number, database = 0) => ({ slot: 0, database, key, sizeBytes });

test("LargeKeys keeps the largest keys without duplicates, and only correct() can lower a size", () => {
  const large = new LargeKeys();
  for (let i = 1; i <= 100; i++) large.offer(candidate(`k${i}`, (37 * i) % 101));
  expect(large.candidates.map(({ sizeBytes }) => sizeBytes)).toEqual(
    Array.from({ length: MAX_CANDIDATES }, (_, i) => 100 - i),
  );
  for (const sizeBytes of [500, 900, 700]) large.offer(candidate("k", sizeBytes));
  large.offer(candidate("k", 800, 1));
  expect(large.candidates.slice(0, 2)).toEqual([candidate("k", 900), candidate("k", 800, 1)]);
  large.correct(candidate("k", 900), 0);
  large.correct(candidate("k", 800, 1), 200);
  expect(large.candidates.filter(({ key }) => key === "k")).toEqual([candidate("k", 200, 1)]);
});

test("LargeKeys keeps fewer keys if their names are long", () => {
  const large = new LargeKeys();
  for (let i = 1; i <= 9; i++) large.offer(candidate(`${i}`.repeat(3000), i));
  large.offer(candidate("x".repeat(60_000), 100));
  expect(large.candidates.map(({ sizeBytes }) => sizeBytes)).toEqual([9, 8]);
});
