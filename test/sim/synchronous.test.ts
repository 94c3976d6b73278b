/** Tests what synchronous tables guarantee, in simulated clusters (test/sim/cluster/synchronous). */

import { expect, test } from "vitest";
import { budget, hangLimitMs, seedOr } from "../support/random-budget.ts";
import { runJob } from "./cluster/jobs.ts";
import { SYNCHRONOUS, SYNCHRONOUS_STORIES } from "./cluster/synchronous/scenarios.ts";

const first = seedOr(1);

test(`synchronous tables lose no acknowledged write, and recover in time (seeds from ${first})`, {
  timeout: hangLimitMs(),
}, async () => {
  // CI plays each story once. The nightly part `sim-synchronous` gives each all its kinds of fault.
  const count = Math.max(SYNCHRONOUS_STORIES.length, budget(3 * SYNCHRONOUS_STORIES.length));
  const results = await Array.fromAsync(runJob({ first, count, story: SYNCHRONOUS }));
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
  expect(results.flatMap(({ counts }) => Object.keys(counts))).toEqual(
    expect.arrayContaining(["failovers", "hand-overs", "drops"]),
  );
});

test("a slot waits for its dead leader if the follower is out, or was awaited without the leader's knowledge", async () => {
  const results = await Array.fromAsync(runJob({ first: 1, count: 8, story: `${SYNCHRONOUS}/outThenDeath` }));
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
  expect(results.flatMap(({ counts }) => Object.keys(counts))).toContain("writes beside an awaited follower");
});

test("a damaged log loses no acknowledged write, whether its node refuses it or takes it for a torn tail", async () => {
  const results = await Array.fromAsync(runJob({ first: 1, count: 12, story: `${SYNCHRONOUS}/damagedDisk` }));
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
  const counted = results.flatMap(({ counts }) => Object.keys(counts));
  expect(counted).toEqual(expect.arrayContaining(["damaged logs refused", "damaged logs truncated"]));
});
