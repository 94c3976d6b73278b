/** Reads small files whole. */

import { readFileSync } from "node:fs";
import { codeOf, messageOf, OperatingError } from "../errors.ts";

/**
 * Reads a file that must exist.
 * @param what describes the file in the error message.
 * @throws OperatingError `CannotRead`
 */
export function readRequiredFile(file: string | number, what: string): Buffer {
  try {
    return readFileSync(file);
  } catch (cause) {
    throw new OperatingError("CannotRead", `cannot read ${what}: ${messageOf(cause)}`, { cause });
  }
}

/** Undefined if there is no such file. Any other failure is passed on. */
export function readTextIfPresent(path: string): string | undefined {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    if (codeOf(error) === "ENOENT") return undefined;
    throw error;
  }
}

/** Returns the file's text, or undefined if reading fails for any reason. */
export function readTextIfReadable(path: string): string | undefined {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return undefined;
  }
}
