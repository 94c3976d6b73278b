import { expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { dataCommands } from "../../../../node/commands/registry.ts";
import type { KeySpec } from "../../../../node/commands/table/keys.ts";
import { findKeyPositions } from "../../../../node/commands/table/keys.ts";

test.each([
  ["flushdb", []],
  ["blpop a b 0", [1, 2]],
  ["mset a 1 b 2", [1, 3]],
  ["zunionstore to 2 a b", [1, 3, 4]],
  ["mset a 1 b", undefined],
  ["rename a", undefined],
])("the keys of `%s` are at the argument positions %j", (line, positions) => {
  const argv = Argv.of(...line.split(" "));
  const keys = dataCommands.find(({ name }) => name === argv.text(0))?.keys as KeySpec;
  expect(findKeyPositions(keys, argv)).toEqual(positions);
});
