/** `make sim PART=engine-mutants`: patches in each bug of mutants.ts, or only the one in MUTANT, and fails unless it is detected. */

import { present } from "../../../node/base/assert.ts";
import { findMutant } from "../../support/runner/find-mutant.ts";
import { MUTANTS } from "./mutants.ts";

for (const name of process.env.MUTANT ? [process.env.MUTANT] : Object.keys(MUTANTS)) {
  const { suite, test, foundBy } = present(MUTANTS[name], `the mutant ${name}`);
  const args = ["node_modules/vitest/vitest.mjs", "run", suite, "-t", test];
  findMutant(name, { planter: import.meta.resolve("./plant-mutant.ts"), args, foundBy });
}
