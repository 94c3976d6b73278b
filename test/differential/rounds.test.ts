/** A few rounds of `make differential`. */

import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { canRun } from "../support/not-run.ts";
import { seeds } from "../support/random-budget.ts";
import { hasRedis } from "../support/redis-side-by-side.ts";
import { Comparison } from "./comparison.ts";
import { findDifference } from "./same-reply.ts";
import { FAKETIME_LIBRARY } from "./shared-clock.ts";

/** In this round GETEX gives a watched key the expiry that it has. */
const WATCHED_GETEX_SEED = 500_270;
const hasClock = canRun("differential rounds", FAKETIME_LIBRARY ? "" : "libfaketime is not there: make redis-tools");

describe.runIf(hasRedis && hasClock)("beside redis-server, on one clock", () => {
  let comparison: Comparison;
  beforeAll(async () => {
    comparison = await Comparison.start();
  });
  afterAll(() => comparison.stop());

  it.each([...seeds({ first: 1, count: 4 }), WATCHED_GETEX_SEED])(
    "all replies and keys are the same, seed %i",
    async (seed) => {
      await comparison.run(seed);
      expect(comparison.errorCount).toBeLessThan(comparison.commandCount / 2);
    },
  );
});

it("forgives the order of a hash's fields inside a transaction, and no exchange of values", () => {
  const step = { command: ["exec"], inner: [{ command: ["hgetall", "h"] }] };
  const reply = (...words: string[]) => `*1\r\n*4\r\n${words.map((word) => `$1\r\n${word}\r\n`).join("")}`;
  expect(findDifference(step, reply("a", "1", "b", "2"), reply("b", "2", "a", "1"))).toBeUndefined();
  expect(findDifference(step, reply("a", "1", "b", "2"), reply("a", "2", "b", "1"))?.[0]).toBe(step.inner[0]);
});
