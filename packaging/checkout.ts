/** The checkout that is being packaged, and how its tools are run. */

import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

export const ROOT = join(import.meta.dirname, "..");
/** The charts in charts/, each with the path of the value that names the image's repository. publish.sh lists them too. */
export const CHARTS: Readonly<Record<string, readonly string[]>> = {
  "pika-operator": ["image", "repository"],
  pika: ["test", "image", "repository"],
};

/** A failure that the person who runs make can fix. It is printed without a stack. */
export class PackagingError extends Error {}

export function readVersion(root: string = ROOT): string {
  return (JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as { readonly version: string }).version;
}

/** Returns the command's standard output. @throws PackagingError with its error output if it is missing or fails. */
export function run(command: string, args: readonly string[], cwd: string = ROOT): string {
  const { status, stdout, stderr, error } = spawnSync(command, args, { cwd, encoding: "utf8", maxBuffer: 64 << 20 });
  if (error !== undefined) throw new PackagingError(`cannot run ${command}. Is it installed? (${error.message})`);
  if (status !== 0) throw new PackagingError(`${command} ${args.join(" ")} failed:\n${stderr || stdout}`);
  return stdout;
}

export function inTemporaryFolder<T>(work: (folder: string) => T): T {
  const folder = mkdtempSync(join(tmpdir(), "pika-packaging-"));
  try {
    return work(folder);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
