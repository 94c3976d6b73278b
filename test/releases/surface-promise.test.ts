import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import breaks from "./breaks.json" with { type: "json" };
import { NEWEST_RELEASE, releasePath } from "./releases.ts";
import { brokenPromises } from "./surface-promise.ts";

const TODAY = readFileSync(join(import.meta.dirname, "surface.txt"), "utf8");

const REMEDY =
  "These lines break programs, manifests or dashboards of the previous release. If users gain by that, give the upgrade step in CHANGELOG.md, and list the lines with the reason in test/releases/breaks.json:";

const accepted: readonly string[] = breaks.flatMap(({ lines }) => lines);
const broken = brokenPromises(readFileSync(releasePath(NEWEST_RELEASE, "surface.txt"), "utf8"), TODAY);

test("nothing has left that the previous release had", () => {
  expect(
    broken.filter((line) => !accepted.includes(line)),
    REMEDY,
  ).toEqual([]);
});

test("each listed break is one", () => {
  expect(broken).toEqual(expect.arrayContaining([...accepted]));
});

test.each([
  ["a line that left", "config port", "config ports", ["config port"]],
  ["new lines", "config port", "config port\nconfig ports", []],
  ["a command that takes more", "command get arity 2", "command get arity -2", []],
  ["a command that takes fewer, too", "command set arity -3", "command set arity -2", []],
  ["a command that takes less", "command set arity -3", "command set arity -4", ["command set arity -3"]],
  ["a command that takes one number only", "command a arity -2", "command a arity 2", ["command a arity -2"]],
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
