/** How short of cores this thread is, as Linux's scheduler counts it. */

import { readFileSync } from "node:fs";

let lastMs = 0;

/** How long this thread has been ready to run without running, since its start. It stands still where nobody tells. */
export function measureCoreWaitMs(): number {
  try {
    lastMs = Number(readFileSync("/proc/thread-self/schedstat", "latin1").split(" ")[1]) / 1e6 || lastMs;
  } catch {
    // There is no such file on other systems, and no file can be opened when all are in use.
  }
  return lastMs;
}
