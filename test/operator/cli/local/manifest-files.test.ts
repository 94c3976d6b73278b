import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { readManifest } from "../../../../operator/api/v1alpha1/manifest.ts";
import { readFiles } from "../../../../operator/cli/local/manifest-files.ts";
import { StateDirectory } from "../../../../operator/cli/local/state-directory.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";

let folder: string;
beforeEach(() => {
  folder = makeFolder();
});

const secret = (name: string, password: string) =>
  `apiVersion: v1\nkind: Secret\nmetadata: {name: ${name}}\nstringData:\n  password: ${password}\n`;

function write(name: string, content: string | Buffer): string {
  const path = join(folder, name);
  writeFileSync(path, content);
  return path;
}

const passwordsOf = (names: readonly string[]) => {
  const { secrets, problems } = readManifest(readFiles(names));
  return [...problems, ...secrets.map(({ object }) => object.stringData?.password)];
};

const big = Buffer.from(`\uFEFF${secret("a", "grün")}`, "utf16le").swap16();

test.each([
  ["UTF-8", Buffer.from(secret("a", "grün"))],
  ["UTF-8 with a BOM", `\uFEFF${secret("a", "grün")}`],
  ["UTF-8 with a BOM before each document", `\uFEFF# nothing yet\r\n---\r\n\uFEFF${secret("a", "grün")}`],
  ["UTF-16LE with CRLF line endings", Buffer.from(`\uFEFF${secret("a", "grün").replaceAll("\n", "\r\n")}`, "utf16le")],
  ["UTF-16BE", big],
])("manifest files are decoded: %s", (_what, content) => {
  expect(passwordsOf([write("a.yaml", content)])).toEqual(["grün"]);
});

test("the stored copy of several manifest files parses like the originals, whatever their BOM or header", () => {
  const files = [
    write("a.yaml", secret("a", "one")),
    write("b.yaml", `\uFEFF%YAML 1.2\n---\n${secret("b", "two")}---\n${secret("c", "three")}`),
    write("c.yaml", `---\r\n${secret("d", "four")}# the end`),
    write("d.yaml", secret("e", "five")),
  ];
  const state = new StateDirectory(folder, "demo");
  state.prepare();
  state.writeManifest(readFiles(files));
  expect(passwordsOf([state.manifestFile])).toEqual(["one", "two", "three", "four", "five"]);
  expect(passwordsOf(files)).toEqual(["one", "two", "three", "four", "five"]);
});

test("the error for a missing manifest file names the file", () => {
  expect(() => readFiles([join(folder, "nothing.yaml")])).toThrow(/cannot read .*nothing.yaml: ENOENT/);
});
