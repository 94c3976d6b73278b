/**
 * Finds out which planted bugs some seeds find. A seed is dear, so all bugs that are not found yet are planted together. A bug
 * counts as found only if the seed fails with its kind of violation, and does so again with that bug alone.
 * That second run has only the stages in which the violation appeared.
 */

import { MUTANTS } from "./mutants.ts";
import type { Stages } from "./plan/plan.ts";

/** Runs a seed with these bugs, and returns its violations; "" if it passes. */
export type Trial = (seed: number, names: readonly string[], stages?: Stages) => Promise<string>;

export interface SearchResult {
  /** The first seed that finds each. */
  readonly found: ReadonlyMap<string, number>;
  /** The seeds that failed, although no single bug explains that. The other bugs may have been hidden in them. */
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
    // A bug may have hidden others, so its seed runs again without it, after the other seeds.
    (listLeft().length < left.length ? queue : unexplained).push(seed);
  }
  return { found, unexplained };
}
