import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import corrections from "./corrections.json" with { type: "json" };
import { releasePath, releasesWith } from "./releases.ts";
import { brokenPromises } from "./surface-promise.ts";

const TODAY = readFileSync(join(import.meta.dirname, "surface.txt"), "utf8");

const REMEDY =
  "Programs, manifests and dashboards were written without what newly `needs` to be there, and with the rest, which is gone: let them work on. Where a release was wrong and is put right, say so in CHANGELOG.md, and name lines and reason in test/releases/corrections.json. After `make docs` there are:";

const corrected = corrections.flatMap(({ lines }) => lines);
const brokenOf = (release: string) => brokenPromises(readFileSync(releasePath(release, "surface.txt"), "utf8"), TODAY);

test.each(releasesWith("surface.txt"))("nothing has left that %s had", (release) => {
  const broken = brokenOf(release).filter((line) => !corrected.includes(line));
  expect(broken, REMEDY).toEqual([]);
});

test("what was corrected is a line that a release had otherwise", () => {
  expect(releasesWith("surface.txt").flatMap(brokenOf)).toEqual(expect.arrayContaining(corrected));
});

test.each([
  ["a line that left", "config port", "config ports", ["config port"]],
  ["new lines", "config port", "config port\nconfig ports", []],
  ["a command that takes more", "command get arity 2", "command get arity -2", []],
  ["a command that takes fewer, too", "command set arity -3", "command set arity -2", []],
  ["a command that takes less", "command set arity -3", "command set arity -4", ["command set arity -3"]],
  ["a command that takes one number only", "command a arity -2", "command a arity 2", ["command a arity -2"]],
  ["a newer format", "format binlog 1", "format binlog 2", []],
  ["a protocol that still speaks a version", "format peer 6", "format peer 3\nformat peer 7", []],
  ["a protocol that drops a version", "format peer 3", "format peer 4\nformat peer 7", ["format peer 3"]],
  ["an older format", "format binlog 2", "format binlog 1", ["format binlog 2"]],
  ["what needn't be given any more", "resource A\nresource A needs spec", "resource A", []],
  ["a new field that must be given", "resource A", "resource A\nresource A needs spec", ["resource A needs spec"]],
  [
    "the same inside an object that was there",
    "r takes a.b object",
    "r takes a.b object\nr needs a.b.c",
    ["r needs a.b.c"],
  ],
  ["and inside a new object", "r takes a object", "r takes a object\nr takes a.b object\nr needs a.b.c", []],
])("%s", (_, released, today, broken) => {
  expect(brokenPromises(released, today)).toEqual(broken);
});
