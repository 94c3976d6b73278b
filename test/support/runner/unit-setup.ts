/** Runs before each file of unit tests. It sets the defaults of fast-check, records the executed commands, and makes buffers quick to compare. */

import * as fc from "fast-check";
import { expect, inject } from "vitest";
import { budget } from "../random-budget.ts";
import { recordCommands } from "./executed-commands.ts";
import { stallAtRandom } from "./stalls.ts";

declare module "vitest" {
  interface ProvidedContext {
    /** The seed of the run's property tests, which vitest.config.ts provides. */
    seed: number;
  }
}

fc.configureGlobal({ seed: inject("seed"), numRuns: budget(100) });
recordCommands();
if (process.env.TEST_STALLS) stallAtRandom();

// vitest compares buffers slowly, as generic iterables. This tester accepts equal buffers at once, and leaves the rest to vitest.
expect.addEqualityTesters([areEqualBuffers]);

function areEqualBuffers(a: unknown, b: unknown): true | undefined {
  return (Buffer.isBuffer(a) && Buffer.isBuffer(b) && a.equals(b)) || undefined;
}
