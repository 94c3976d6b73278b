/** Parses the values of command-line flags that several benchmarks share. */

import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { hasCommit, ProgramCopy } from "../../releases/program-copy.ts";
import { ROOT } from "./server-process.ts";

export function parsePositive(flag: string, text: string): number {
  const value = Number(text);
  if (!(value > 0 && Number.isFinite(value))) throw new Error(`--${flag} takes a number above 0, not "${text}".`);
  return value;
}

/**
 * Returns the directory that holds a version of Pika. A commit is unpacked into a temporary directory, which is removed on exit.
 * @param version `pika` for this checkout, the path of another checkout, or a commit.
 */
export function checkOut(version: string): string {
  if (version === "pika") return ROOT;
  if (existsSync(join(version, "bin/pika"))) return resolve(version);
  if (!hasCommit(version, "the benchmark")) throw new Error(`"${version}" is neither a checkout nor a commit.`);
  const copy = new ProgramCopy(version);
  process.once("exit", () => copy.remove());
  return copy.path(".");
}
