/**
 * Tests the cases that test/differential cannot compare with Redis 8:
 * Valkey's DELIFEQ, strings in trees, and older feature levels.
 */

import { expect, it } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { dataCommands } from "../../../../node/commands/registry.ts";
import { accessAt } from "../../../../node/commands/table/keys.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";

const errorLike = (pattern: RegExp) => ({ error: expect.stringMatching(pattern) });

it("DELIFEQ deletes a string only if it equals the given value", () => {
  const runner = new CommandRunner(dataCommands);
  runner.call("set", "lock", "mine");
  runner.call("rpush", "list", "mine");
  expect(["min", "minE", "mine", "mine"].map((value) => runner.call("delifeq", "lock", value))).toEqual([0, 0, 1, 0]);
  expect(runner.call("delifeq", "list", "mine")).toEqual(errorLike(/^WRONGTYPE/));
});

it("DIGEST and IFDEQ treat the unwritten parts of a sparse string as zeros", () => {
  const runner = new CommandRunner(dataCommands);
  runner.call("setrange", "sparse", 1_000_000, "x");
  // Redis 8.8 returns this digest for the same value.
  const digest = "48d693424973663c";
  expect(runner.call("digest", "sparse")).toBe(digest);
  expect(runner.call("delex", "sparse", "ifdne", digest)).toBe(0);
  expect(runner.call("set", "sparse", "small", "ifdeq", digest.toUpperCase())).toBe("OK");
  expect(runner.call("set", "sparse", "v", "ifdeq", "short", "get")).toEqual(errorLike(/16 hexadecimal/));
});

it("SET refuses IFEQ or IFNE together with NX, XX or VX, in any order", () => {
  const runner = new CommandRunner(dataCommands);
  for (const options of ["ifeq a nx", "xx ifne a", "ifeq a vx a", "ifeq"]) {
    expect(runner.call("set", "k", "v", ...options.split(" ")), options).toEqual(errorLike(/syntax/));
  }
});

it("SET with IFNE is refused at feature level 2", () => {
  const runner = new CommandRunner(dataCommands);
  runner.level = 2;
  expect(runner.call("set", "k", "v", "IFNE", "w")).toEqual(errorLike(/syntax error/));
  expect(runner.call("exists", "k")).toBe(0);
});

it.each([
  ["set k v", false],
  ["set k v ifeq a", true],
  ["set k v IFDNE a", true],
  ["delex k", false],
  ["delex k ifne a", true],
  ["delifeq k a", true],
])("a write needs ACL read access only if it compares the old value: %s (needs it: %s)", (line, needsRead) => {
  const words = line.split(" ");
  const command = new CommandRunner(dataCommands).command(words[0] as string);
  expect(accessAt(command.keys, Argv.of(...words), 1)).toMatchObject({ needsRead, needsWrite: true });
});
