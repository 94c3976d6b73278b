/**
 * `make sim PART=standby-mutants`: patches in each bug of mutants.ts, or only the one in MUTANT, and fails unless it is detected.
 */

import { present } from "../../../node/base/assert.ts";
import { findMutant } from "../../support/runner/find-mutant.ts";
import { MUTANTS } from "./mutants.ts";

const FINDERS = {
  simulation: ["test/sim/standby/run.ts"],
  "real parts": ["node_modules/vitest/vitest.mjs", "run", "test/backup/standby/real-parts.test.ts"],
};

for (const name of process.env.MUTANT ? [process.env.MUTANT] : Object.keys(MUTANTS)) {
  const { finder, foundBy } = present(MUTANTS[name], `the mutant ${name}`);
  findMutant(name, { planter: import.meta.resolve("./plant-mutant.ts"), args: FINDERS[finder], foundBy });
}
