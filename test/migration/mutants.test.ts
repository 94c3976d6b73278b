import { expect, test } from "vitest";
import { MUTANTS, mutate } from "./mutants.ts";

test.each(Object.keys(MUTANTS))("the mutant's patch still applies to the source code: %s", (name) => {
  expect(mutate(name).size).toBeGreaterThan(0);
});
