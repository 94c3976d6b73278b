/**
 * Finds out which planted bugs (mutants) the given seeds detect. Running a seed is expensive, so each run plants all bugs that
 * have not been found yet. A bug counts as found only if the seed fails with the violation expected for that bug, and fails again
 * with that bug alone. The second run includes only the stages in which the violation appeared.
 */

import { MUTANTS } from "./mutants.ts";
import type { Stages } from "./plan/plan.ts";

/** Runs a seed with the named bugs planted. Returns the violations, or "" if the seed passes. */
export type Trial = (seed: number, names: readonly string[], stages?: Stages) => Promise<string>;

export interface SearchResult {
  /** Maps the name of each detected bug to the first seed that found it. */
  readonly found: ReadonlyMap<string, number>;
  /** The seeds whose failure no single planted bug explains. Such a failure may have masked planted bugs. */
  readonly unexplained: readonly number[];
}

function findStages(name: string, violations: string): Stages {
  const stages = violations
    .split("\n")
    .filter((line) => MUTANTS[name]?.foundBy.test(line))
    .map((line) =>
      line.startsWith("warm-up") ? 0 : Number(/^step (\d+)/.exec(line)?.[1] ?? Number.POSITIVE_INFINITY),
    );
  return [Math.min(...stages), Math.max(...stages)];
}

export async function searchMutants(
  names: readonly string[],
  seeds: readonly number[],
  trial: Trial,
): Promise<SearchResult> {
  const found = new Map<string, number>();
  const unexplained: number[] = [];
  const listLeft = () => names.filter((name) => !found.has(name));
  const queue = [...seeds];
  for (const seed of queue) {
    const left = listLeft();
    if (left.length === 0) break;
    const violations = await trial(seed, left);
    if (violations === "") continue;
    for (const name of left.filter((one) => MUTANTS[one]?.foundBy.test(violations)))
      if (left.length === 1 || MUTANTS[name]?.foundBy.test(await trial(seed, [name], findStages(name, violations))))
        found.set(name, seed);
    // A bug that was just found may have masked others, so queue the seed again to run without that bug.
    (listLeft().length < left.length ? queue : unexplained).push(seed);
  }
  return { found, unexplained };
}
