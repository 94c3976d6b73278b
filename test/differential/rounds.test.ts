/** A few rounds of `make test-long PART=differential`. */

import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { hasMicromamba, MICROMAMBA_ADVICE } from "../support/conda.ts";
import { canRun } from "../support/not-run.ts";
import { seeds } from "../support/random-budget.ts";
import { MEDIUM_KEYS } from "../support/random-commands/medium-values.ts";
import { hasRedis } from "../support/redis/side-by-side.ts";
import { FormChanges } from "../support/storage/stored-forms.ts";
import { Comparison } from "./comparison.ts";
import { findUnsent } from "./option-coverage.ts";
import { EVENTS_SEED, MEDIUM_SEED } from "./round.ts";
import { findDifference } from "./same-reply.ts";
import { FAKETIME_LIBRARY } from "./shared-clock.ts";

const hasClock = canRun("differential rounds", FAKETIME_LIBRARY ? "" : "libfaketime is not there: make test-tools");

describe.runIf(hasRedis && hasClock)("comparison with redis-server, using a shared clock", () => {
  let comparison: Comparison;
  beforeAll(async () => {
    comparison = await Comparison.start("7.0");
  });
  afterAll(() => comparison.stop());

  it.each(seeds({ first: 1, count: 5 }))("random commands give the same replies and keys (seed %i)", async (seed) => {
    await comparison.run(seed);
    expect(comparison.errorCount).toBeLessThan(comparison.commandCount / 2);
  });

  it("the random rounds above covered time-sliced scripts and cache misses", () => {
    expect(comparison.coverage.slicedCount).toBeGreaterThan(0);
    expect(comparison.coverage.isReadAsynchronous).toBe(true);
  });

  it("a script may call exactly the commands that Redis lets it call", async () => {
    expect(await comparison.findOtherwiseAllowed()).toEqual([]);
  });

  it("the first 100 random rounds send every option of every command", async () => {
    const redis = await comparison.connectToRedis();
    expect(await findUnsent(redis, 100, "7.0").finally(() => redis.close())).toEqual([]);
  });
});

describe.runIf(hasRedis && hasClock)("comparison of a table with approximate counts with redis-server", () => {
  let comparison: Comparison;
  beforeAll(async () => {
    comparison = await Comparison.start("7.0", "Approximate");
  });
  afterAll(() => comparison.stop());

  it.each(seeds({ first: 1, count: 2 }))("replies and keys match, and the counts become exact (seed %i)", (seed) =>
    comparison.run(seed),
  );

  it("the events new and expired match", async () => {
    await comparison.run(EVENTS_SEED);
    expect(comparison.eventCount).toBeGreaterThan(100);
  });

  it("the rounds above made the leader and the follower write blindly", () => {
    expect(Math.min(...comparison.blindBatchCounts)).toBeGreaterThan(5);
  });
});

const hasReleases = canRun("rounds beside Redis 7.4 and 8", hasMicromamba() ? "" : MICROMAMBA_ADVICE);
const INSTALL_LIMIT_MS = 300_000;

describe.runIf(hasReleases && hasClock).each(["7.4", "8"] as const)(
  "comparison of a table in Redis 7.4 mode with Redis %s",
  (version) => {
    let comparison: Comparison;
    beforeAll(async () => {
      comparison = await Comparison.start(version);
    }, INSTALL_LIMIT_MS);
    afterAll(() => comparison.stop());

    it.each(seeds({ first: 1, count: 3 }))("random commands give the same replies and keys (seed %i)", async (seed) => {
      await comparison.run(seed);
      expect(comparison.errorCount).toBeLessThan(comparison.commandCount / 2);
    });

    // The tests below skip Redis 8, which has additional commands and options that our nodes do not support.
    if (version === "8") return;

    it("replies and keys match for values that grow and shrink across the size limits of a long record", async () => {
      const changes = new FormChanges();
      for (const multiple of [1, 2]) await comparison.run(multiple * MEDIUM_SEED, changes);
      expect(changes.findMissing(MEDIUM_KEYS)).toEqual([]);
    });

    it("a script may call exactly the commands that Redis lets it call", async () => {
      expect(await comparison.findOtherwiseAllowed()).toEqual([]);
    });

    it("the first 100 random rounds send every option of every command", async () => {
      const redis = await comparison.connectToRedis();
      expect(await findUnsent(redis, 100, version).finally(() => redis.close())).toEqual([]);
    });
  },
);

it("findDifference ignores the field order of an HGETALL inside EXEC, but detects swapped values", () => {
  const step = { command: ["exec"], inner: [{ command: ["hgetall", "h"] }] };
  const reply = (...words: string[]) => `*1\r\n*4\r\n${words.map((word) => `$1\r\n${word}\r\n`).join("")}`;
  const compare = (theirs: string) => findDifference(step, { ours: reply("a", "1", "b", "2"), theirs, version: "7.0" });
  expect(compare(reply("b", "2", "a", "1"))).toBeUndefined();
  expect(compare(reply("a", "2", "b", "1"))?.[0]).toBe(step.inner[0]);
});
