/** The description of a deliberate bug in the engine. */

import type { Patch } from "../../support/runner/source-patches.ts";

export interface Mutant extends Patch {
  /** The file and a pattern for the name of the test that must fail, and what it must say. */
  readonly suite: string;
  readonly test: string;
  readonly foundBy: RegExp;
}

export function inSuite(
  suite: string,
  mutants: Readonly<Record<string, Omit<Mutant, "suite">>>,
): Record<string, Mutant> {
  return Object.fromEntries(Object.entries(mutants).map(([name, mutant]) => [name, { ...mutant, suite }]));
}
