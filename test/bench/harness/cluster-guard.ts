/**
 * Cleans up a benchmark's cluster if the benchmark is killed. `pika up -d` detaches its processes, so they would keep running.
 */

import { spawn } from "node:child_process";
import type { Socket } from "node:net";

/** The script blocks on stdin, a pipe from the benchmark. The pipe closes when the benchmark exits, even on SIGKILL. */
const SCRIPT = 'read -r _; [ -d "$3" ] || exit 0; "$1" down --data-dir "$2"; rm -rf "$3"';

/**
 * Spawns a watchdog that waits for this process to exit, then stops the cluster in `dataDir` and deletes `directory`.
 * The watchdog does nothing if `directory` is already gone.
 */
export function guardCluster(program: string, dataDir: string, directory = dataDir): void {
  const guard = spawn("sh", ["-c", SCRIPT, "sh", program, dataDir, directory], {
    detached: true,
    stdio: ["pipe", "ignore", "ignore"],
  });
  guard.unref();
  (guard.stdin as Socket).unref();
}
