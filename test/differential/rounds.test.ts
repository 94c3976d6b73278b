/** A few rounds of `make differential`. */

import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { canRun } from "../support/not-run.ts";
import { seeds } from "../support/random-budget.ts";
import { hasRedis } from "../support/redis-side-by-side.ts";
import { Comparison } from "./comparison.ts";
import { findUnsent } from "./option-coverage.ts";
import { findDifference } from "./same-reply.ts";
import { FAKETIME_LIBRARY } from "./shared-clock.ts";

const hasClock = canRun("differential rounds", FAKETIME_LIBRARY ? "" : "libfaketime is not there: make redis-tools");

describe.runIf(hasRedis && hasClock)("beside redis-server, on one clock", () => {
  let comparison: Comparison;
  beforeAll(async () => {
    comparison = await Comparison.start();
  });
  afterAll(() => comparison.stop());

  it.each(seeds({ first: 1, count: 5 }))("all replies and keys are the same, seed %i", async (seed) => {
    await comparison.run(seed);
    expect(comparison.errorCount).toBeLessThan(comparison.commandCount / 2);
  });

  it("those rounds have run scripts in slices, and have missed the cache", () => {
    expect(comparison.coverage.slicedCount).toBeGreaterThan(0);
    expect(comparison.coverage.isReadAsynchronous).toBe(true);
  });

  it("a script may call exactly the commands that Redis lets it call", async () => {
    expect(await comparison.findOtherwiseAllowed()).toEqual([]);
  });

  it("the first hundred rounds send every option of every command", async () => {
    const redis = await comparison.connectToRedis();
    expect(await findUnsent(redis, 100).finally(() => redis.close())).toEqual([]);
  });
});

it("forgives the order of a hash's fields inside a transaction, and no exchange of values", () => {
  const step = { command: ["exec"], inner: [{ command: ["hgetall", "h"] }] };
  const reply = (...words: string[]) => `*1\r\n*4\r\n${words.map((word) => `$1\r\n${word}\r\n`).join("")}`;
  expect(findDifference(step, reply("a", "1", "b", "2"), reply("b", "2", "a", "1"))).toBeUndefined();
  expect(findDifference(step, reply("a", "1", "b", "2"), reply("a", "2", "b", "1"))?.[0]).toBe(step.inner[0]);
});
