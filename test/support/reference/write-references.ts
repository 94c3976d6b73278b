/** Writes docs/reference/, test/releases/surface.txt and the generated files of the chart: `make docs`. */

import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { chartMonitoringFiles, DASHBOARD_FILE } from "../../monitoring/chart-files.ts";
import { commandNamesFile } from "./command-names.ts";
import { references, surfaceReference } from "./references.ts";

const ROOT = join(import.meta.dirname, "../../..");

for (const [path, text] of [...references(), await surfaceReference(), commandNamesFile(), ...chartMonitoringFiles()]) {
  mkdirSync(dirname(join(ROOT, path)), { recursive: true });
  writeFileSync(join(ROOT, path), text);
}
execFileSync(join(ROOT, "node_modules/.bin/biome"), ["format", "--write", DASHBOARD_FILE], { cwd: ROOT });
