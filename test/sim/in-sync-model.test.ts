/** Runs random walks through the model of the in-sync set, to check that its rules are safe and that each is needed. */

import { expect, test } from "vitest";
import { budget, seedOr } from "../support/random-budget.ts";
import { BUGS, type Bug, RESTORE_BUGS, walkModel } from "./in-sync-model.ts";

const first = seedOr(1);
const SEARCHED_WALKS = 100_000;
/** For bugs that are rarely hit, the seed that found the bug last time. The search starts at that seed. */
const KNOWN_SEEDS: Partial<Record<Bug, number>> = {
  "term-without-entry": 6037,
  "former-leader-leads-alone": 2497,
  "join-before-mark-on-disk": 972,
  "restored-answers-as-suspect": 767,
  "restored-forgotten-before-sync": 370,
  "restored-without-manager": 920,
};

test(`in random runs of the in-sync set's model, every member has every write (seeds from ${first})`, () => {
  const reached = { shownCount: 0, joinCount: 0 };
  const count = budget(3000);
  for (let seed = first; seed < first + count; seed++) {
    const { violation, trace, shownCount, joinCount } = walkModel(seed, { hasRestores: seed % 3 === 0 });
    if (violation !== undefined) expect.fail(`seed ${seed}: ${violation}\n${trace.join("\n")}`);
    reached.shownCount += shownCount;
    reached.joinCount += joinCount;
  }
  expect(Math.min(reached.shownCount, 10 * reached.joinCount)).toBeGreaterThan(count);
});

test.each([...BUGS, ...RESTORE_BUGS])("the in-sync set's model detects an injected bug: %s", (bug) => {
  const hasRestores = RESTORE_BUGS.some((one) => one === bug);
  let seed = KNOWN_SEEDS[bug] ?? 1;
  while (seed < SEARCHED_WALKS && walkModel(seed, { bug, hasRestores }).violation === undefined) seed++;
  expect(walkModel(seed, { bug, hasRestores }).violation).toBeDefined();
  expect(walkModel(seed, { hasRestores }).violation).toBeUndefined();
});
