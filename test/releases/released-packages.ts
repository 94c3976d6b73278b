/**
 * Provides the npm packages that a released commit runs with. On today's packages, a rollback test would pass even if a newer
 * RocksDB wrote files that the release's own cannot open.
 *
 * Only packages that the program can load count. The project's own version and the development tools make no difference.
 * Run as a script, this file installs the packages of the releases that tests run.
 */

import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { cacheFolder } from "../support/conda.ts";
import { ROOT } from "../support/processes/program.ts";
import { RUN_RELEASES } from "./releases.ts";

/** The texts of package.json and package-lock.json. */
export interface PackageFiles {
  readonly manifest: string;
  readonly lock: string;
}

interface LockedPackage {
  readonly version?: string;
  readonly integrity?: string;
  readonly dev?: boolean;
}

/** Maps each package's path, such as `node_modules/a/node_modules/b`, to its version and checksum. */
function readLock(lock: string, { withDev }: { withDev: boolean }): Map<string, string> {
  const { packages } = JSON.parse(lock) as { packages: Record<string, LockedPackage> };
  const kept = Object.entries(packages).filter(([path, { dev }]) => path !== "" && (withDev || !dev));
  return new Map(kept.map(([path, { version, integrity }]) => [path, `${version} ${integrity}`]));
}

/** Whether a program with the lock file `released` would load the same packages from an installation of `installed`. */
export function hasSamePackages(released: string, installed: string): boolean {
  const wanted = readLock(released, { withDev: false });
  const present = readLock(installed, { withDev: true });
  // A package that is nested in one of the release's hides the one that the release would load.
  const isHiding = (path: string): boolean =>
    !wanted.has(path) && wanted.has(path.replace(/\/node_modules\/(@[^/]+\/)?[^/]+$/, ""));
  return [...wanted].every(([path, locked]) => present.get(path) === locked) && ![...present.keys()].some(isHiding);
}

/**
 * Returns a node_modules directory with the lock file's packages, which is named by their hash. It installs them unless `cache`
 * has them. A rename publishes the directory, so concurrent or killed runs never expose a partial one.
 * @throws Error with npm's output if the installation fails.
 */
export function installPackages({ manifest, lock }: PackageFiles, cache: string = cacheFolder()): string {
  const identity = JSON.stringify([process.platform, process.arch, ...readLock(lock, { withDev: false })]);
  const folder = join(cache, `packages-${createHash("sha256").update(identity).digest("hex").slice(0, 16)}`);
  const modules = join(folder, "node_modules");
  if (existsSync(modules)) return modules;
  mkdirSync(cache, { recursive: true });
  const staging = mkdtempSync(join(cache, ".packages-"));
  try {
    // The project's own scripts need its sources.
    writeFileSync(join(staging, "package.json"), JSON.stringify({ ...JSON.parse(manifest), scripts: {} }));
    writeFileSync(join(staging, "package-lock.json"), lock);
    // On an older Node, npm would skip RocksDB's optional binaries.
    const env = { ...process.env, PATH: `${dirname(process.execPath)}${delimiter}${process.env.PATH}` };
    const flags = ["--omit=dev", "--include=optional", "--prefer-offline", "--no-audit", "--no-fund"];
    execFileSync("npm", ["ci", "--prefix", staging, ...flags], { cwd: staging, env, stdio: "pipe" });
    mkdirSync(folder, { recursive: true });
    renameSync(join(staging, "node_modules"), modules);
  } catch (error) {
    // Another process may have installed the same packages meanwhile.
    if (!existsSync(modules)) throw error;
  } finally {
    rmSync(staging, { recursive: true, force: true });
  }
  return modules;
}

/** Returns the node_modules directory for a commit: this checkout's if it has the same packages, and otherwise a cached one. */
export function providePackages(commit: string): string {
  const show = (file: string): string =>
    execFileSync("git", ["show", `${commit}:${file}`], { cwd: ROOT, encoding: "utf8" });
  const lock = show("package-lock.json");
  if (hasSamePackages(lock, readFileSync(join(ROOT, "package-lock.json"), "utf8"))) return join(ROOT, "node_modules");
  return installPackages({ manifest: show("package.json"), lock });
}

if (import.meta.main) for (const release of RUN_RELEASES) providePackages(release);
