/** Runs more seeds of the cluster simulation than CI has time for, and the stories that need many seeds for all their courses. */

import { expect, test } from "vitest";
import { budget, hangLimitMs, seedOr } from "../support/random-budget.ts";
import { runJob } from "./cluster/jobs.ts";

const first = seedOr(1);

const next = first + Math.max(11, budget(40));

test(`simulated clusters keep their guarantees in random scenarios (seeds from ${next})`, {
  timeout: 2 * hangLimitMs(),
}, async () => {
  const results = await Array.fromAsync(runJob({ first: next, count: budget(160) }));
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
});

test(`after a full shutdown, followers replace a missing leader only if they have all its writes (seeds from ${first})`, {
  timeout: hangLimitMs(),
}, async () => {
  // It takes 18 seeds to play each of the six courses with an asynchronous table too.
  const results = await Array.fromAsync(runJob({ first, count: Math.max(18, budget(18)), story: "stopOfEverything" }));
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
  expect(results.flatMap(({ counts }) => Object.keys(counts))).toEqual(
    expect.arrayContaining(["slots taken over after stopped", "slots that waited after servedWithManager"]),
  );
});

test(`a successor accepts only records that equal its own, under every trouble (seeds from ${next})`, {
  timeout: hangLimitMs(),
}, async () => {
  const results = await Array.fromAsync(runJob({ first: next, count: Math.max(13, budget(13)), story: "warming" }));
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
  expect(results.flatMap(({ counts }) => Object.keys(counts))).toEqual(
    expect.arrayContaining(["warmings interrupted", "stray batches late", "offers to a slot in doubt"]),
  );
});
