/**
 * Puts the test cluster's missing programs into the cache. Kubernetes, kubectl, Helm and CoreDNS come from conda-forge.
 * Go builds etcd and pause from test/kube/binaries/. A program on the PATH in a suitable version is not installed again.
 * A program that cannot be installed is reported. Under CI=true, the script then also exits with code 1.
 */

import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { cacheFolder, hasMicromamba, installCondaProgram, MICROMAMBA_ADVICE } from "../support/conda.ts";
import { say } from "../support/say.ts";
import { BINARIES, cachedPath, missingCommands, searchPath, TOOL_SETS, type ToolSet } from "./tool-cache.ts";

/** Builds in a temporary folder and then renames the program into place, so a concurrent or killed run leaves no partial file. */
function buildWithGo(program: string): void {
  mkdirSync(dirname(cachedPath(program)), { recursive: true });
  const folder = mkdtempSync(join(cacheFolder(), ".new-"));
  try {
    const noDebugInfo = ["-gcflags=all=-dwarf=false", "-ldflags=-s -w"];
    const args = ["build", "-trimpath", "-buildvcs=false", ...noDebugInfo, "-o", `${folder}/`, `./${program}`];
    const { status, error } = spawnSync("go", args, {
      cwd: BINARIES,
      stdio: ["ignore", "inherit", "inherit"],
      // Disable cgo, because only statically linked programs run in an empty image. A high GOGC trades memory for compile time.
      env: { CGO_ENABLED: "0", GOGC: "400", ...process.env },
    });
    if (status !== 0) throw new Error(`go could not build ${program} (${status ?? error})`);
    renameSync(join(folder, program), cachedPath(program));
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Whether the program is in the cache or on the PATH. Reports each program on the PATH that is used or skipped. */
function isAvailable(program: string): boolean {
  if (existsSync(cachedPath(program))) return true;
  const { path, skipped } = searchPath(program);
  for (const reason of skipped) say(reason);
  if (path !== undefined) say(`using ${path}`);
  return path !== undefined;
}

/** Returns the step that the user must take before this tool set can be installed, or undefined if none is needed. */
function findPrerequisite({ source }: ToolSet): string | undefined {
  if (process.platform !== "linux") return "it is installed only on Linux";
  if (source === "go") return missingCommands(["go"]).length === 0 ? undefined : "install Go (https://go.dev/dl/)";
  return hasMicromamba() ? undefined : `${MICROMAMBA_ADVICE}, or put its programs on the PATH`;
}

for (const set of TOOL_SETS) {
  const missing = set.programs.filter((program) => !isAvailable(program));
  if (missing.length === 0) continue;
  const prerequisite = findPrerequisite(set);
  if (prerequisite !== undefined) {
    process.stderr.write(`${set.name} ${set.version} is missing: ${prerequisite}\n`);
    if (process.env.CI === "true") process.exitCode = 1;
    continue;
  }
  say(set.source === "go" ? `building ${set.name} with Go` : `installing ${set.name} ${set.version} from conda-forge`);
  for (const program of missing) {
    if (set.source === "go") buildWithGo(program);
    else installCondaProgram(set, program);
  }
}
