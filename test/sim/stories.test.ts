/** Runs the stories of the cluster simulation that run only by name. */

import { expect, test } from "vitest";
import { budget, hangLimitMs, seedOr } from "../support/random-budget.ts";
import { runJob } from "./cluster/jobs.ts";

const first = seedOr(1);

test(`clients are unaffected while an autoscaler adds and removes nodes (seeds from ${first})`, {
  timeout: hangLimitMs(),
}, async () => {
  const results = await Array.fromAsync(runJob({ first, count: budget(10), story: "autoscaler" }));
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
  expect(results.some(({ counts }) => counts.moves)).toBe(true);
});

test(`a partitioned follower is promoted only if the writes that it lacks are within the loss window (seeds from ${first})`, {
  timeout: hangLimitMs(),
}, async () => {
  const results = await Array.fromAsync(runJob({ first, count: budget(12), story: "cutThenDeath" }));
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
  expect(results.flatMap(({ counts }) => Object.keys(counts))).toEqual(
    expect.arrayContaining(["followers promoted after a cut", "slots that waited for their leader"]),
  );
});

test(`a slot waits rather than lose a write if one replica that has it dies and the other loses power (seeds from ${first})`, {
  timeout: hangLimitMs(),
}, async () => {
  const results = await Array.fromAsync(runJob({ first, count: budget(12), story: "powerCutBesideDeath" }));
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
  expect(results.flatMap(({ counts }) => Object.keys(counts))).toContain("slots that waited after a power cut");
});

test(`a leader that lost its unsynced log fetches it from its followers (seeds from ${first})`, {
  timeout: hangLimitMs(),
}, async () => {
  const results = await Array.fromAsync(runJob({ first, count: budget(6), story: "quickRestarts" }));
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
});

test(`a wrong clock expires no lock key early, and a full disk makes no slot unavailable (seeds from ${first})`, {
  timeout: hangLimitMs(),
}, async () => {
  const results = [
    ...(await Array.fromAsync(runJob({ first, count: budget(6), story: "wrongClock" }))),
    ...(await Array.fromAsync(runJob({ first, count: budget(4), story: "fullDisk" }))),
  ];
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
  expect(results.flatMap(({ counts }) => Object.keys(counts))).toContain("hand-overs");
});

test(`slots leave a stalled or slow disk and stay away, but remain on a disk at its cap (seeds from ${first})`, {
  timeout: hangLimitMs(),
}, async () => {
  const results = [
    ...(await Array.fromAsync(runJob({ first, count: budget(4), story: "stalledDisk" }))),
    ...(await Array.fromAsync(runJob({ first, count: budget(1), story: "slowDisk" }))),
  ];
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
});

test(`no client ever sees a partly applied transaction (seeds from ${first})`, { timeout: hangLimitMs() }, async () => {
  const results = [
    ...(await Array.fromAsync(runJob({ first, count: budget(10), story: "transactions" }))),
    ...(await Array.fromAsync(runJob({ first, count: budget(3), story: "deathAmidSnapshots" }))),
    ...(await Array.fromAsync(runJob({ first, count: budget(2), story: "deathAmidSpreading" }))),
  ];
  expect(results.flatMap(({ seed, failure }) => (failure === undefined ? [] : `seed ${seed}: ${failure}`))).toEqual([]);
  expect(results.flatMap(({ counts }) => Object.keys(counts))).toEqual(
    expect.arrayContaining(["transactions", "copies"]),
  );
});
