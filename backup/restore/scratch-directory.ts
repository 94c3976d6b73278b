/**
 * Creates the directory for a restore's temporary files, and explains errors of its disk.
 * A restore can resume without these files.
 */

import { mkdirSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";

export function isDiskFull(error: unknown): boolean {
  return ["ENOSPC", "EDQUOT", "EFBIG", "StoreFull"].includes(codeOf(error) ?? "");
}

export function scratchError(error: unknown, directory: string): OperatingError {
  if (isDiskFull(error)) {
    const need = "a restore needs room for the log since the base copies, and for twice the largest slot";
    const message = `the scratch disk of ${directory} is full: ${need}; free some space, or pass another --scratch-dir`;
    return new OperatingError("ScratchFull", message, { cause: error });
  }
  const message = `cannot use the scratch directory ${directory} (${messageOf(error)}); pass another --scratch-dir`;
  return new OperatingError("ScratchFailed", message, { cause: error });
}

/**
 * Creates a scratch directory for a restore. First deletes any directories left behind by killed runs with the same `restoreId`.
 * @param parent "" for the system's temporary directory.
 */
export function createScratchDirectory(parent: string, restoreId: string): string {
  const root = parent === "" ? tmpdir() : resolve(parent);
  const prefix = `pika-restore-${restoreId}-`;
  try {
    mkdirSync(root, { recursive: true });
    for (const name of readdirSync(root)) if (name.startsWith(prefix)) removeScratch(join(root, name));
    return mkdtempSync(join(root, prefix));
  } catch (error) {
    throw scratchError(error, root);
  }
}

export function removeScratch(path: string): void {
  rmSync(path, { recursive: true, force: true, maxRetries: 3 });
}
