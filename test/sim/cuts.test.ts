import { expect, test } from "vitest";
import { budget, hangLimitMs, seedOr } from "../support/random-budget.ts";
import { CUT_STORY_COUNT } from "./cluster/cuts/stories.ts";
import { runJob } from "./cluster/jobs.ts";

const first = seedOr(1);

test(`a lasting cut fails commands at once and marks an isolated node, but other outages do not (seeds from ${first})`, {
  timeout: hangLimitMs(),
}, async () => {
  const results = await Array.fromAsync(runJob({ first, count: budget(CUT_STORY_COUNT), story: "cuts" }));
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
});
