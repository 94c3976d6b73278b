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

/** vitest calls it by this name. */
export async function setup(): Promise<void> {
  await buildPackage(PACKAGE);
}

/**
 * @param folder is replaced. It lies below node_modules, where the program finds its packages.
 * @param sources take the place of the files with these URLs, as `patchSources` returns them.
 * @returns the launcher.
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
