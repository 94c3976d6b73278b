/**
 * KEYS, SCAN and the range commands against a model, on simulated clusters under faults (test/sim/cluster/ordered).
 * `make sim STORY=ordered SEEDS=1 FIRST=n` prints the trace of a seed that fails.
 */

import { expect, test } from "vitest";
import { budget, hangLimitMs, seedOr } from "../support/random-budget.ts";
import { runJob } from "./cluster/jobs.ts";

const first = seedOr(1);

test(`ordered scans agree with a sorted map under simulated faults (seeds from ${first})`, {
  timeout: hangLimitMs(),
}, async () => {
  const results = await Array.fromAsync(runJob({ first, count: Math.max(16, budget(16)), story: "ordered" }));
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
  expect(results.flatMap(({ counts }) => Object.keys(counts))).toEqual(
    expect.arrayContaining([
      ...["failovers", "moves", "copies", "fault kill", "indexes switched on", "builds interrupted", "costs checked"],
      ...["ordered cursors", "walks in order", "walks across faults", "requests in a MULTI", "requests in a script"],
      ...["KEYS", "SCANX", "PKSCANRANGE", "PKRSCANRANGE"].map((name) => `${name} with several keys`),
    ]),
  );
});
