/** Tests what receipts promise to the clients of a surviving node, in simulated clusters (test/sim/cluster/receipts). */

import { expect, test } from "vitest";
import { budget, hangLimitMs, seedOr } from "../support/random-budget.ts";
import { runJob } from "./cluster/jobs.ts";
import { RECEIPT_STORIES, RECEIPTS } from "./cluster/receipts/scenarios.ts";

const first = seedOr(1);

test(`a forwarded write runs once, and gets its true reply unless nobody can prove it (seeds from ${first})`, {
  timeout: hangLimitMs(),
}, async () => {
  // CI plays each story once. The nightly part `sim-receipts` gives each all its faults and kinds of table.
  const count = Math.max(RECEIPT_STORIES.length, budget(RECEIPT_STORIES.length));
  const results = await Array.fromAsync(runJob({ first, count, story: RECEIPTS }));
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
  expect(results.flatMap(({ counts }) => Object.keys(counts))).toEqual(
    expect.arrayContaining([
      ...["executed", "absent", "unknown"].map((fate) => `runs with a lost reply that ended as ${fate}`),
      "requests overtaken",
      "workers disconnected",
      "jobs",
    ]),
  );
});
