/** Runs the stories of cluster/narrow-links.ts. Consecutive seeds cycle through the kinds of load. */

import { expect, test } from "vitest";
import { budget, hangLimitMs, seedOr } from "../support/random-budget.ts";
import { runJob } from "./cluster/jobs.ts";

const first = seedOr(1);

test.each([
  { story: "crowdedLink", count: 3, title: "quiet tables hardly wait beside a table that fills a narrow link" },
  {
    story: "longLink",
    count: 3,
    title: "a long link carries bulk in few round trips, and causes no failover when it narrows",
  },
])(`$title (seeds from ${first})`, { timeout: hangLimitMs() }, async ({ story, count }) => {
  const results = await Array.fromAsync(runJob({ first, count: budget(count), story }));
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
});
