/** Tests that a node refuses a JSON write if it lacks the memory for it. A short write may need far more than its arguments. */

import { afterEach, expect, test } from "vitest";
import { dataCommands } from "../../../../node/commands/registry.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";

const { tryMakeRoom } = testMemory;
const arrayOf = (count: number, element: string) => `[${Array(count).fill(element).join()}]`;
const text = (sizeBytes: number) => `"${"x".repeat(sizeBytes)}"`;
const MANY = arrayOf(15_000, "[1]");
const FEW = arrayOf(100, "[1]");

afterEach(() => {
  testMemory.tryMakeRoom = tryMakeRoom;
});

test.each([
  ["many matches", "JSON.SET", MANY, ["$[*]", "2"]],
  ["many matches", "JSON.MSET", MANY, ["$[*]", "2"]],
  ["many matches", "JSON.MERGE", MANY, ["$[*]", "2"]],
  ["many matches", "JSON.NUMINCRBY", MANY, ["$[*][0]", "2"]],
  ["many matches", "JSON.CLEAR", MANY, ["$[*]"]],
  ["many matches", "JSON.DEL", MANY, ["$[*][0]"]],
  ["a large result", "JSON.SET", FEW, ["$[*]", text(50_000)]],
  ["a large result", "JSON.MERGE", FEW, ["$[*]", text(50_000)]],
  ["a large result", "JSON.ARRAPPEND", FEW, ["$[*]", text(50_000)]],
  ["a large document", "JSON.SET", `[1,${text(2_000_000)}]`, ["$[0]", "22"]],
  ["a large document", "JSON.MSET", `[1,${text(2_000_000)}]`, ["$[0]", "22"]],
])("an edit fails with OOM and changes nothing if there is no memory for %s: %s", (_, name, document, args) => {
  const runner = new CommandRunner(dataCommands);
  runner.call("JSON.SET", "k", "$", document);
  testMemory.tryMakeRoom = (sizeBytes) => sizeBytes < 4_500_000;
  expect(() => runner.call(name, "k", ...args)).toThrow(/^OOM 'json/);
  expect(runner.call("JSON.GET", "k") === document).toBe(true);
});
