/** Runs before each file of unit tests: gives fast-check the seed of the run, and the budget of properties that name none. */

import fc from "fast-check";
import { inject } from "vitest";
import { budget } from "./random-budget.ts";

declare module "vitest" {
  interface ProvidedContext {
    /** vitest.config.ts draws it once for a run. */
    seed: number;
  }
}

fc.configureGlobal({ seed: inject("seed"), numRuns: budget(100) });
