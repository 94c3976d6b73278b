import { lstatSync, mkdirSync, readFileSync, realpathSync, symlinkSync } from "node:fs";
import { join, relative } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { followLinks } from "../../../../node/base/files/links.ts";
import { replaceFile } from "../../../../node/base/files/whole-file.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";

let root: string;
beforeEach(() => {
  root = realpathSync(makeFolder());
  mkdirSync(join(root, "a b/inner"), { recursive: true });
  symlinkSync("a b/inner", join(root, "link"));
  symlinkSync("link/../missing", join(root, "dangling"));
});

test.each([
  ["a b/inner/", "a b/inner"],
  ["./link//.", "a b/inner"],
  ["link/new/file", "a b/inner/new/file"],
  ["link/../new", "a b/new"],
  ["dangling", "a b/missing"],
  ["dangling/file", "a b/missing/file"],
])("%s means %s, in an absolute and in a relative path", (typed, meant) => {
  expect(followLinks(`${root}/${typed}`)).toBe(join(root, meant));
  expect(followLinks(`${relative(".", root)}/${typed}`)).toBe(join(root, meant));
});

test("a missing file in the working directory gets an absolute path", () => {
  expect(followLinks("no such file")).toBe(join(realpathSync("."), "no such file"));
});

test("a loop of links is an error", () => {
  symlinkSync("loop", join(root, "loop"));
  expect(() => followLinks(join(root, "loop"))).toThrow(/ELOOP/);
});

test("replaceFile writes through a link, and keeps the link", () => {
  for (const text of ["first", "second"]) {
    replaceFile(join(root, "dangling"), text);
    expect(readFileSync(join(root, "a b/missing"), "utf8")).toBe(text);
  }
  expect(lstatSync(join(root, "dangling")).isSymbolicLink()).toBe(true);
});
