/** File locks that coordinate concurrent test runs on one machine. The kernel releases a lock when its process ends. */

import { spawnSync } from "node:child_process";
import { closeSync, openSync } from "node:fs";
import { codeOf } from "../../node/base/errors.ts";

/** Returns the descriptor that holds the lock, or undefined if the file is locked or gone. */
export function tryLock(path: string): number | undefined {
  try {
    const descriptor = openSync(path, "r");
    const { status } = spawnSync("flock", ["--nonblock", "0"], { stdio: [descriptor, "ignore", "inherit"] });
    if (status === 0) return descriptor;
    closeSync(descriptor);
  } catch (error) {
    if (codeOf(error) !== "ENOENT") throw error;
  }
  return undefined;
}
