/**
 * Creates directories one level at a time. Node's recursive mkdir hangs if the parent exists but refuses new directories, as
 * /proc does. Its error is also unhelpful when a file is in the way.
 */

import { lstatSync, mkdirSync, readlinkSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { codeOf, messageOf, OperatingError } from "../errors.ts";

/**
 * Creates a directory and any missing parents. Does nothing if it exists.
 * @throws OperatingError NoDirectory with the path and the reason.
 */
export function makeDirectory(path: string): void {
  const missing: string[] = [];
  let at = resolve(path);
  for (let isThere = isDirectory(path, at); !isThere; isThere = isDirectory(path, at)) {
    missing.push(at);
    at = dirname(at);
  }
  for (const level of missing.reverse()) {
    try {
      mkdirSync(level);
    } catch (error) {
      // Another process may have just created the directory.
      if (codeOf(error) !== "EEXIST" || !isDirectory(path, level)) throw refusal(path, error);
    }
  }
}

/**
 * Whether the directory `level` exists. It is `path` or one of its parents. `path` is used only in errors.
 * @throws OperatingError if `level` exists but is not a directory, or if it cannot be examined.
 */
function isDirectory(path: string, level: string): boolean {
  try {
    if (statSync(level).isDirectory()) return true;
  } catch (error) {
    if (codeOf(error) !== "ENOENT") throw refusal(path, error);
    if (!lstatSync(level, { throwIfNoEntry: false })?.isSymbolicLink()) return false;
    // The target is not created, because it may be on a volume that is not mounted.
    throw refusal(path, new Error(`${level} is a link to ${readlinkSync(level)}, which does not exist`));
  }
  throw refusal(path, new Error(`${level} is not a directory`));
}

function refusal(path: string, cause: unknown): OperatingError {
  const text = `cannot make the directory ${path}: ${messageOf(cause)}; give another one, or make it yourself`;
  return new OperatingError("NoDirectory", text, { data: { path }, cause });
}
