/** `pika up -d` detaches its processes, so they would outlive a benchmark that is killed. */

import { spawn } from "node:child_process";
import type { Socket } from "node:net";

/** Standard input is a pipe from the benchmark. It ends when that process does, also by SIGKILL. */
const SCRIPT = 'read -r _; [ -d "$3" ] || exit 0; "$1" down --data-dir "$2"; rm -rf "$3"';

/** When this process has ended, stops the cluster in `dataDir` and deletes `directory`, unless that is gone already. */
export function guardCluster(program: string, dataDir: string, directory = dataDir): void {
  const guard = spawn("sh", ["-c", SCRIPT, "sh", program, dataDir, directory], {
    detached: true,
    stdio: ["pipe", "ignore", "ignore"],
  });
  guard.unref();
  (guard.stdin as Socket).unref();
}
