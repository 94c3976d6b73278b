import { expect, test } from "vitest";
import { seeds } from "../../support/random-budget.ts";
import { MUTANTS, mutate } from "./mutants.ts";
import { runStory } from "./story.ts";

/** With this seed, the object store answers a probe after 41 s, and then never again. */
const LATE_ANSWER_SEED = 70_020;
/** With this seed, the object store is lost before the replicator has found its source table. */
const UNKNOWN_SOURCE_SEED = 59_768_114;

test.each([...seeds({ first: 1, count: 30 }), LATE_ANSWER_SEED, UNKNOWN_SOURCE_SEED])(
  "a standby under random faults is promoted to a state that its source really had (seed %i)",
  async (seed) => {
    const world = await runStory(seed);
    expect(world.promoted).toBeDefined();
    expect(world.checker.violations).toEqual([]);
  },
);

test.each(Object.keys(MUTANTS))("the mutant's patch still applies to the source code: %s", (name) => {
  expect(mutate(name).size).toBeGreaterThan(0);
});
