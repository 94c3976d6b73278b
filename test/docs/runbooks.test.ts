/** Runs the manual's blocks of commands with fake tools. A block may delete or promote a table only if all earlier commands have succeeded. */

import { spawnSync } from "node:child_process";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";

const ROOT = join(import.meta.dirname, "../..");
/** Matches a command that cannot be undone. Deleting the trial copy `orders-check` is harmless. */
const IRREVERSIBLE = /--recreate |pika .*promote |delete pikatable (?!orders-check)/;

const blocks = globSync("docs/**/*.md", { cwd: ROOT }).flatMap((file) =>
  [...readFileSync(join(ROOT, file), "utf8").matchAll(/```sh\n([^`]*)```/g)]
    .map(([, text = ""]) => ({ file, text }))
    .filter(({ text }) => IRREVERSIBLE.test(text)),
);

/** Runs a block, and returns its calls of pika and kubectl. The call with the index `failing` fails, and `date` prints `second`. */
function paste(text: string, { failing = -1, second = 0 } = {}): string[] {
  const tools = `count=0
    call() { echo "$*"; count=$((count + 1)); [ $count != ${failing + 1} ]; }
    pika() { call pika "$@"; }
    kubectl() { call kubectl "$@"; }
    date() { echo ${second}; }`;
  return spawnSync("sh", ["-c", `${tools}\n${text}`], { encoding: "utf8" })
    .stdout.trimEnd()
    .split("\n");
}

test("the manual has such blocks", () => {
  expect(blocks.map(({ file }) => file)).toEqual(
    expect.arrayContaining(["docs/operations/restore.md", "docs/operations/standby-promote.md"]),
  );
});

test.each(blocks)("a block of $file stops at a failure before its irreversible step (%#)", ({ text }) => {
  const stepAt = paste(text).findIndex((call) => IRREVERSIBLE.test(call));
  expect(stepAt).toBeGreaterThanOrEqual(0);
  for (let failing = 0; failing < stepAt; failing++)
    expect(paste(text, { failing }).filter((call) => IRREVERSIBLE.test(call))).toEqual([]);
});

test("a restore in place that is repeated names another backup", () => {
  const named = blocks.filter(({ file, text }) => file.endsWith("restore.md") && /backup create/.test(text));
  const listCreations = (second: number) =>
    named.flatMap(({ text }) => paste(text, { second }).filter((call) => call.includes("backup create")));
  expect(new Set([...listCreations(1), ...listCreations(2)]).size).toBe(4);
});

test("a backup before an irreversible step names its table, so that it fails if the table is not archived", () => {
  const creations = blocks.flatMap(({ text }) => paste(text)).filter((call) => call.includes("backup create"));
  expect(creations.length).toBeGreaterThanOrEqual(3);
  expect(creations.filter((call) => !call.includes("--table orders"))).toEqual([]);
});
