/**
 * Sets the number of cases and the seed of random tests.
 * A budget is a count of cases and never a time, so a slow machine checks as much as a fast one.
 *
 *   TEST_BUDGET=20    multiplies every budget; 0.1 gives a quick check
 *   TEST_SEED=1234    replays the seed that a run printed, or that is in a test's name
 */

import { Prng } from "../../node/base/prng.ts";

/** The default seed, for tests that do not choose their own. */
export const USUAL_SEED = 1;

function readNumber(name: string, isValid: (value: number) => boolean): number | undefined {
  const text = process.env[name];
  if (!text) return undefined;
  if (!isValid(Number(text))) throw new Error(`${name} cannot be ${text}`);
  return Number(text);
}

/** The usual count of cases times TEST_BUDGET, and at least one. */
export function budget(usualCount: number): number {
  const factor = readNumber("TEST_BUDGET", (value) => Number.isFinite(value) && value > 0);
  return Math.ceil(usualCount * (factor ?? 1));
}

/** Returns TEST_SEED if that variable is set, and otherwise `usualSeed`. */
export function seedOr(usualSeed: number): number {
  return readNumber("TEST_SEED", Number.isSafeInteger) ?? usualSeed;
}

/** A seeded replacement for `Math.random`. */
export function seededRandom(): () => number {
  const random = new Prng(seedOr(USUAL_SEED));
  return () => random.nextFloat();
}

/** Consecutive seeds for a test that runs once with each. The test must have the seed in its name. */
export function seeds(usual: { readonly first: number; readonly count: number }): number[] {
  return Array.from({ length: budget(usual.count) }, (_, index) => seedOr(usual.first) + index);
}

/**
 * Returns the timeout of a random test, which only serves to end a hang. It grows with TEST_BUDGET, up to the maximum of a timer.
 */
export function hangLimitMs(): number {
  return Math.min(budget(1) * 300_000, 2 ** 31 - 1);
}
