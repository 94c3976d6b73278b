import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { run } from "../support/processes/program.ts";
import { makeFolder } from "../support/temporary-folder.ts";
import { hasSamePackages, installPackages, type PackageFiles } from "./released-packages.ts";

const STORE = { version: "1.0.0", integrity: "sha512-a" };
const RELEASED = { "": { version: "0.6.0" }, "node_modules/store": STORE, "node_modules/lint": { dev: true } };

test.each([
  ["the project's version", { "": { version: "0.7.0" } }, true],
  ["another development tool", { "node_modules/lint": { version: "2.0.0", dev: true } }, true],
  ["a package that the release does not know", { "node_modules/more": STORE }, true],
  ["a newer package", { "node_modules/store": { ...STORE, version: "1.0.1" } }, false],
  ["another checksum", { "node_modules/store": { ...STORE, integrity: "sha512-b" } }, false],
  ["a removed package", { "node_modules/store": undefined }, false],
  ["a package nested in one of the release", { "node_modules/store/node_modules/@a/b": STORE }, false],
])("after a change of today's lock file by %s, a release shares its packages: %j", (_, change, isSame) => {
  const lockOf = (packages: object): string => JSON.stringify({ packages });
  expect(hasSamePackages(lockOf(RELEASED), lockOf({ ...RELEASED, ...change }))).toBe(isSame);
});

/** Returns the files of a project whose only package is a local archive, so that npm needs no registry. */
function makeProject(directory: string, version: string): PackageFiles {
  mkdirSync(join(directory, "package"), { recursive: true });
  writeFileSync(join(directory, "package/package.json"), JSON.stringify({ name: "store", version }));
  const archive = join(directory, `store-${version}.tgz`);
  execFileSync("tar", ["-czf", archive, "-C", directory, "package"]);
  const integrity = `sha512-${createHash("sha512").update(readFileSync(archive)).digest("base64")}`;
  const project = { name: "project", dependencies: { store: `file:${archive}` } };
  const packages = { "": project, "node_modules/store": { version, resolved: `file:${archive}`, integrity } };
  return {
    manifest: JSON.stringify({ ...project, scripts: { postinstall: "exit 1" } }),
    lock: JSON.stringify({ name: "project", lockfileVersion: 3, packages }),
  };
}

function readVersion(modules: string, name: string): string {
  return JSON.parse(readFileSync(join(modules, name, "package.json"), "utf8")).version;
}

test("concurrent processes share one installation, which is cached, and a failed one leaves nothing", async () => {
  const directory = makeFolder();
  const cache = join(directory, "cache");
  const [files, other] = [makeProject(directory, "1.0.0"), makeProject(directory, "2.0.0")];
  const script = `import { installPackages } from "${new URL("released-packages.ts", import.meta.url)}";
    process.stdout.write(installPackages(${JSON.stringify(files)}, ${JSON.stringify(cache)}));`;
  const results = await Promise.all([1, 2].map(() => run(process.execPath, ["--input-type=module", "-e", script])));

  // Delete the tarballs, so that any further installation can only come from the cache.
  for (const version of ["1.0.0", "2.0.0"]) rmSync(join(directory, `store-${version}.tgz`));
  const modules = installPackages(files, cache);
  expect(results).toMatchObject([1, 2].map(() => ({ code: 0, stdout: modules })));
  expect(readVersion(modules, "store")).toBe("1.0.0");
  expect(() => installPackages(other, cache)).toThrow("ENOENT");
  expect(readdirSync(cache)).toHaveLength(1);
});
