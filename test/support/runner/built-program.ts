/**
 * Builds the program before tests that start many processes, and lays it out as the npm package is. It starts sooner
 * than the sources, and it is what users run. dist/ is not used, since `npm pack` rewrites it while these tests run.
 */

import { cpSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { build } from "rolldown";
import { buildInto } from "../../../rolldown.config.ts";

const ROOT = join(import.meta.dirname, "../../..");
const PACKAGE = join(ROOT, "node_modules/.cache/built-pika");

export const BUILT_PIKA = join(PACKAGE, "bin/pika");
export const BUILT_START = join(PACKAGE, "dist/bin/pika-start.js");

/** Builds the program. vitest calls the function `setup` of each file in `globalSetup`. */
export async function setup(): Promise<void> {
  await buildPackage(PACKAGE);
}

/**
 * Builds the program into `folder`, and returns the path of its launcher.
 * @param folder is emptied first. It must be below node_modules, so that the program finds its packages.
 * @param sources patched source texts by URL, from `patchSources`. They are used instead of the files.
 */
export async function buildPackage(folder: string, sources: ReadonlyMap<string, string> = new Map()): Promise<string> {
  rmSync(folder, { recursive: true, force: true });
  const options = buildInto(join(folder, "dist"));
  const patches = { name: "patches", load: (path: string) => sources.get(pathToFileURL(path).href) };
  await build({ ...options, plugins: [options.plugins, sources.size > 0 && patches] });
  cpSync(join(ROOT, "bin/pika"), join(folder, "bin/pika"));
  cpSync(join(ROOT, "package.json"), join(folder, "package.json"));
  // The launcher looks for Node beside the package.
  rmSync(join(folder, "../node-bin-here"), { force: true });
  const node = join(ROOT, `node_modules/node-bin-${process.platform}-${process.arch}`);
  symlinkSync(node, join(folder, "../node-bin-here"));
  return join(folder, "bin/pika");
}
