/**
 * Builds the program before tests that start many processes, and lays it out as the npm package is. It starts sooner
 * than the sources, and it is what users run. dist/ is not used, since `npm pack` writes it anew while these tests run.
 */

import { cpSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { build } from "rolldown";
import { buildInto } from "../../../rolldown.config.ts";

const ROOT = join(import.meta.dirname, "../../..");
const PACKAGE = join(ROOT, "node_modules/.cache/built-pika");

export const BUILT_PIKA = join(PACKAGE, "bin/pika");
export const BUILT_START = join(PACKAGE, "dist/bin/pika-start.js");

/** vitest calls it by this name. */
export async function setup(): Promise<void> {
  rmSync(PACKAGE, { recursive: true, force: true });
  await build(buildInto(join(PACKAGE, "dist")));
  cpSync(join(ROOT, "bin/pika"), BUILT_PIKA);
  cpSync(join(ROOT, "package.json"), join(PACKAGE, "package.json"));
  // The launcher looks for Node beside the package.
  rmSync(join(PACKAGE, "../node-bin-here"), { force: true });
  symlinkSync(join(ROOT, "node_modules/node"), join(PACKAGE, "../node-bin-here"));
}
