/** Simulated clusters whose leaders warm their successors' caches (cluster/warming/story.ts). stories.test.ts runs more seeds. */

import { expect, test } from "vitest";
import { budget, hangLimitMs, seedOr } from "../support/random-budget.ts";
import { runJob } from "./cluster/jobs.ts";

const first = seedOr(4);

test(`a successor accepts only records that equal its own, and then takes the slot (seeds from ${first})`, {
  timeout: hangLimitMs(),
}, async () => {
  const results = await Array.fromAsync(runJob({ first, count: Math.max(3, budget(3)), story: "warming" }));
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
  expect(results.flatMap(({ counts }) => Object.keys(counts))).toEqual(
    expect.arrayContaining(["change handOver", "change restart", "change move", "warm hand-overs"]),
  );
});

test(`the replicas of an approximate table agree, and their counts become exact (seeds from ${first})`, {
  timeout: hangLimitMs(),
}, async () => {
  const results = await Array.fromAsync(runJob({ first, count: budget(1), story: "approximate" }));
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
});

test(`every stub that a node uses equals its database (seeds from ${first})`, { timeout: hangLimitMs() }, async () => {
  // Five consecutive seeds have all troubles.
  const results = await Array.fromAsync(runJob({ first, count: budget(5), story: "stubs" }));
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
});
