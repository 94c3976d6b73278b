/** Runs a program with a planted bug, and reports whether that bug was noticed. */

import { spawnSync } from "node:child_process";
import { join } from "node:path";

export interface MutantSearch {
  /** The URL of the module that plants the mutant which MUTANT names. */
  readonly planter: string;
  /** Node's arguments, relative to the repository's root. */
  readonly args: readonly string[];
  readonly foundBy: RegExp;
}

/** Prints the result, and sets the exit code unless the program fails with a line that matches `foundBy`. */
export function findMutant(name: string, { planter, args, foundBy }: MutantSearch): void {
  const { status, stdout, stderr } = spawnSync(process.execPath, args, {
    cwd: join(import.meta.dirname, "../../.."),
    env: { ...process.env, MUTANT: name, NODE_OPTIONS: `--import=${planter}` },
    encoding: "utf8",
  });
  const output = stdout + stderr;
  const finding = status === 0 ? undefined : output.split("\n").find((line) => foundBy.test(line));
  process.stdout.write(finding === undefined ? `${name}: NOT FOUND\n${output}` : `${name}: found, ${finding.trim()}\n`);
  if (finding === undefined) process.exitCode = 1;
}
