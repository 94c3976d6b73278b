/** How short of cores this thread is, as Linux's scheduler counts it. */

import { openSync, readSync } from "node:fs";

const text = Buffer.alloc(64);
/** It stays open, because each step of a long command reads it. */
let descriptor: number | undefined;
let lastMs = 0;

/** How long this thread has been ready to run without running, since its start. It stands still where nothing reports it. */
export function measureCoreWaitMs(): number {
  try {
    descriptor ??= openSync("/proc/thread-self/schedstat", "r");
    const sizeBytes = readSync(descriptor, text, 0, text.length, 0);
    lastMs = Number(text.toString("latin1", 0, sizeBytes).split(" ")[1]) / 1e6 || lastMs;
  } catch {
    // There is no such file on other systems, and no file can be opened when all are in use.
  }
  return lastMs;
}
