import { expect, test } from "vitest";
import { MUTANTS, mutate } from "./mutants.ts";

test("each mutant of the engine still fits the source", () => {
  for (const name of Object.keys(MUTANTS)) expect(mutate(name).size).toBe(1);
});
