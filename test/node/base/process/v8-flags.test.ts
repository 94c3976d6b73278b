/** V8's flags are no stable interface, and `setFlagsFromString` only prints a warning for a flag that V8 has dropped. */

import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { readSources } from "../../../support/tidy/source-files.ts";

test("the pinned Node knows every V8 flag that the program sets while it runs", () => {
  const calls = readSources(["node", "bin"]).flatMap(({ text }) => [...text.matchAll(/setFlagsFromString\((.*)/g)]);
  const flags = calls.map(([, argument = ""]) => /^["`]--(?:no-)?([a-z-]+)/.exec(argument)?.[1] ?? argument);
  expect(flags).toContain("heap-growing-percent");
  const help = execFileSync(process.execPath, ["--v8-options"], { encoding: "utf8" });
  expect(flags.filter((flag) => !help.includes(`\n  --${flag} (`))).toEqual([]);
});
