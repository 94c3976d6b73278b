/**
 * Runs random walks through the model of elections and voter changes, to check that its rules are safe and that each is needed.
 */

import { expect, test } from "vitest";
import { budget, seedOr } from "../support/random-budget.ts";
import { BUGS, type Bug, walkModel } from "./election-model.ts";

const first = seedOr(1);
const SEARCHED_WALKS = 200_000;
/** For bugs that are rarely hit, the seed that found the bug last time. The search starts at that seed. */
const KNOWN_SEEDS: Partial<Record<Bug, number>> = {
  "hear-topology-after-promise": 13_774,
  "promise-to-old-topology": 1191,
};

test(`random runs of the election model never lose or change a committed entry (seeds from ${first})`, () => {
  const reached = { committedCount: 0, changeCount: 0 };
  const count = budget(3000);
  for (let seed = first; seed < first + count; seed++) {
    const { violation, trace, committedCount, changeCount } = walkModel(seed);
    if (violation !== undefined) expect.fail(`seed ${seed}: ${violation}\n${trace.join("\n")}`);
    reached.committedCount += committedCount;
    reached.changeCount += changeCount;
  }
  expect(Math.min(reached.committedCount, reached.changeCount)).toBeGreaterThan(count);
});

test.each(BUGS)("the election model detects an injected bug: %s", (bug) => {
  let seed = KNOWN_SEEDS[bug] ?? 1;
  while (seed < SEARCHED_WALKS && walkModel(seed, bug).violation === undefined) seed++;
  expect(walkModel(seed, bug).violation).toMatch(/^(lost write|changed commit)/);
  expect(walkModel(seed).violation).toBeUndefined();
});
