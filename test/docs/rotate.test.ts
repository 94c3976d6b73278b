/** Runs the script of docs/operations/security.md that rotates the cluster secret, with fake tools. It must never store an empty secret. */

import { spawnSync } from "node:child_process";
import { chmodSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { makeSuiteFolder } from "../support/temporary-folder.ts";

const TEXT = readFileSync(join(import.meta.dirname, "../../docs/operations/security.md"), "utf8");
const [, COMMANDS = ""] = /```\n(old=[^`]*)```/.exec(TEXT) ?? [];
const [OLD, NEW] = ["0".repeat(64), "1".repeat(64)];

const folder = makeSuiteFolder();
afterEach(() => rmSync(join(folder, "patches"), { force: true }));

/** The shell code of each fake tool. `base64` refuses -w, as that of macOS does. */
const TOOLS = {
  kubectl: `case $1 in get) echo ${Buffer.from(`${OLD}\n`).toString("base64")} ;; patch) echo "$*" >> "$PATCHES" ;; esac`,
  openssl: `echo ${NEW}`,
  sleep: "exit 0",
  base64: `case $1 in -w*) exit 64 ;; *) PATH=$SYSTEM_PATH exec base64 "$@" ;; esac`,
};

/** Runs the script, and returns the lines of the Secret after each patch. */
function rotate(tools: Partial<typeof TOOLS> = {}): readonly (readonly string[])[] {
  for (const [name, script] of Object.entries({ ...TOOLS, ...tools })) {
    writeFileSync(join(folder, name), `#!/bin/sh\n${script}\n`);
    chmodSync(join(folder, name), 0o755);
  }
  const patches = join(folder, "patches");
  const path = process.env.PATH ?? "";
  const env = { PATH: `${folder}:${path}`, SYSTEM_PATH: path, PATCHES: patches };
  spawnSync("sh", { input: COMMANDS, env });
  if (!existsSync(patches)) return [];
  const values = [...readFileSync(patches, "utf8").matchAll(/"secret":"([^"]*)"/g)].map(([, value = ""]) => value);
  return values.map((value) => Buffer.from(value, "base64").toString("utf8").trimEnd().split("\n"));
}

test("the new secret is added as the second line, moved to the first, and then left as the only one", () => {
  expect(rotate()).toEqual([[OLD, NEW], [NEW, OLD], [NEW]]);
});

test.each([
  ["kubectl", "get"],
  ["openssl", "rand"],
  ["base64", ""],
] as const)("nothing is changed if `%s %s` fails", (tool, verb) => {
  expect(rotate({ [tool]: `[ "$1" = "${verb}" ] && exit 1\n${TOOLS[tool]}` })).toEqual([]);
});

test("the script has no comments, because an interactive zsh would run them as commands", () => {
  expect(COMMANDS).not.toContain("#");
});
