import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { makeDirectory } from "../../../../node/base/files/directories.ts";
import { canRun } from "../../../support/not-run.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";

let root: string;
beforeEach(() => {
  root = makeFolder();
});

test("makeDirectory creates missing parents, and succeeds if the directory already exists", () => {
  const path = join(root, "a", "b", "c");
  makeDirectory(path);
  makeDirectory(path);
  expect(existsSync(path)).toBe(true);
});

test("makeDirectory explains the error when a part of the path is a file", () => {
  writeFileSync(join(root, "file"), "");
  const refused = /^cannot make the directory .*: .*(is not a directory|ENOTDIR).*; give another one/;
  expect(() => makeDirectory(join(root, "file"))).toThrow(refused);
  expect(() => makeDirectory(join(root, "file", "below"))).toThrow(refused);
});

test.runIf(canRun("a directory where nothing can be made", existsSync("/proc/self") ? "" : "no /proc"))(
  "makeDirectory throws under /proc, where no directory can be created",
  () => {
    expect(() => makeDirectory("/proc/x/y")).toThrow(/^cannot make the directory \/proc\/x\/y: .*ENOENT/);
  },
);
