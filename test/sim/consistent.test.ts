/** Tests consistent tables in simulated clusters (test/sim/cluster/consistent). Every second seed mixes all kinds of faults. */

import { expect, test } from "vitest";
import { budget, hangLimitMs, seedOr } from "../support/random-budget.ts";
import { FAMILY, LADDER } from "./cluster/consistent/scenarios.ts";
import { runJob } from "./cluster/jobs.ts";

const first = seedOr(1);

test(`consistent tables stay linearizable in every simulated scenario (seeds from ${first})`, {
  timeout: hangLimitMs(),
}, async () => {
  const count = Math.max(2 * LADDER.length, budget(50));
  const results = await Array.fromAsync(runJob({ first, count, story: FAMILY }));
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
  expect(results.flatMap(({ counts }) => Object.keys(counts))).toEqual(
    expect.arrayContaining([
      "elections",
      "hand-overs",
      "changes of voters",
      "changes of mode",
      "transactions",
      "outcomes unknown",
      "reads at followers",
    ]),
  );
});
