/** Finds the file that a path means, for code that renames the file, or that identifies it by its path. */

import { lstatSync, readlinkSync, realpathSync } from "node:fs";
import { basename, dirname, isAbsolute, join } from "node:path";
import { codeOf } from "../errors.ts";

/**
 * Returns the absolute path without symbolic links, which is the same for all spellings of `path`.
 * The file, its parents and the target of a link may be missing.
 * @throws the error of node:fs for a loop of links, or for a parent that cannot be searched.
 */
export function followLinks(path: string): string {
  try {
    return realpathSync.native(path);
  } catch (error) {
    if (codeOf(error) !== "ENOENT" || dirname(path) === path) throw error;
  }
  const parent = followLinks(dirname(path));
  const last = join(parent, basename(path));
  if (!lstatSync(last, { throwIfNoEntry: false })?.isSymbolicLink()) return last;
  const target = readlinkSync(last);
  return followLinks(isAbsolute(target) ? target : `${parent}/${target}`);
}
