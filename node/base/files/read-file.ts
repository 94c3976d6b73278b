/** Reads small files whole. */

import { readFileSync } from "node:fs";
import { codeOf, messageOf, OperatingError } from "../errors.ts";

/** @param what names the file in the message. @throws OperatingError `CannotRead` */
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
