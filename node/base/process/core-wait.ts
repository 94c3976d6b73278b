/** Measures how long this thread waits for a CPU core, from Linux's scheduler statistics. */

import { openSync, readSync } from "node:fs";

const text = Buffer.alloc(64);
/** The file descriptor of /proc/thread-self/schedstat. It stays open, because each step of a long command reads the file. */
let descriptor: number | undefined;
let lastMs = 0;

/**
 * Returns the total time that this thread has spent in the run queue.
 * Returns the previous value if the statistics cannot be read.
 */
export function measureCoreWaitMs(): number {
  try {
    descriptor ??= openSync("/proc/thread-self/schedstat", "r");
    const sizeBytes = readSync(descriptor, text, 0, text.length, 0);
    lastMs = Number(text.toString("latin1", 0, sizeBytes).split(" ")[1]) / 1e6 || lastMs;
  } catch {
    // Keep the previous value. The system is not Linux, or the process has run out of file descriptors.
  }
  return lastMs;
}
