/** Extracts the program of a given commit into a temporary directory, with the packages from that commit's lock file. */

import { execFileSync, spawnSync } from "node:child_process";
import { copyFileSync, existsSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { build } from "rolldown";
import { buildInto } from "../../rolldown.config.ts";
import { canRun } from "../support/not-run.ts";
import { ROOT } from "../support/processes/program.ts";
import { providePackages } from "./released-packages.ts";

/** Whether this clone has the commit. With CI=true, a missing commit throws. @param what names the tests that need the commit. */
export function hasCommit(commit: string, what: string): boolean {
  const isThere =
    spawnSync("git", ["cat-file", "-e", `${commit}^{commit}`], { cwd: ROOT, stdio: "ignore" }).status === 0;
  return canRun(what, isThere ? "" : `commit ${commit} is not in this clone: git fetch --unshallow`);
}

/** Bundles the sources of any version in `root` into the folder `dist`, without the console's page. */
export async function bundleProgram(root: string, dist: string): Promise<void> {
  const options = buildInto(dist);
  const input = (options.input as string[]).filter((file) => existsSync(join(root, file)));
  await build({ ...options, cwd: root, input, plugins: [] });
  copyFileSync(join(root, "package.json"), join(dist, "package.json"));
}

/** Writes these files and folders of a commit into a directory. */
export function extractPaths(commit: string, paths: readonly string[], directory: string): void {
  const archive = join(directory, "program.tar");
  execFileSync("git", ["archive", "--format=tar", "-o", archive, commit, ...paths], { cwd: ROOT });
  execFileSync("tar", ["-xf", archive, "-C", directory]);
  rmSync(archive);
}

export class ProgramCopy {
  readonly #directory = mkdtempSync(join(tmpdir(), "pika-program-"));

  /** @param paths further files and folders to extract from the commit, in addition to the program. */
  constructor(commit: string, paths: readonly string[] = []) {
    const wanted = ["bin", "node", "operator", "backup", "migrate", "console", "package.json", ...paths];
    extractPaths(commit, wanted, this.#directory);
    symlinkSync(providePackages(commit), join(this.#directory, "node_modules"));
  }

  /** Bundles the sources, without the console's web page. `program` then starts several times as fast. */
  async bundle(): Promise<void> {
    await bundleProgram(this.#directory, this.path("dist"));
    // Remove the source entry point, because bin/pika would run it instead of the bundle.
    rmSync(this.path("bin/pika-start.ts"));
  }

  /** The path of this copy's `bin/pika` executable. */
  get program(): string {
    return join(this.#directory, "bin/pika");
  }

  path(name: string): string {
    return join(this.#directory, name);
  }

  remove(): void {
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
