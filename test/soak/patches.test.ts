import { expect, test } from "vitest";
import { LEAKS, patchProgram } from "./patches.ts";

test("the soak test's patches and injected leaks still apply to the source code", () => {
  for (const name of Object.keys(LEAKS)) expect(patchProgram([name])).not.toEqual(patchProgram([]));
});

test("patchProgram refuses an unknown leak name", () => {
  expect(() => patchProgram(["memroy"])).toThrow("LEAKS names memroy, but the leaks are memory, ");
});
