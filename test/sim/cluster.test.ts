/** Whole clusters in virtual time (test/sim/cluster). `make sim SEEDS=1 FIRST=n` prints the trace of a seed that fails. */

import { expect, test } from "vitest";
import { budget, hangLimitMs, seedOr } from "../support/random-budget.ts";
import { runJob } from "./cluster/jobs.ts";
import { MUTANTS, mutate } from "./cluster/mutants.ts";

const first = seedOr(1);

test(`simulated clusters keep their guarantees through failovers, hand-overs and moves (seeds from ${first})`, {
  timeout: 2 * hangLimitMs(),
}, async () => {
  const results = await Array.fromAsync(runJob({ first, count: Math.max(11, budget(40)) }));
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
  const reached = results.flatMap(({ counts }) => Object.keys(counts));
  expect(reached).toEqual(expect.arrayContaining(["failovers", "hand-overs", "copies", "moves", "writes"]));
});

test("a simulation seed always gives the same trace, whichever seeds ran before it", {
  timeout: hangLimitMs(),
}, async () => {
  const traces = await Array.fromAsync(runJob({ first, count: 4 }), ({ trace }) => trace);
  expect(await Array.fromAsync(runJob({ first: first + 2, count: 2 }), ({ trace }) => trace)).toEqual(traces.slice(2));
  expect(new Set(traces).size).toBe(4);
});

test.each(Object.keys(MUTANTS))("the mutant's patch still applies to the source code: %s", (name) => {
  expect(() => mutate(name)).not.toThrow();
});
