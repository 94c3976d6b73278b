/**
 * Measures this process's memory without ever throwing. Node reads /proc for it, which fails when file descriptors run out.
 * The previous measurement is then returned, because a slightly stale figure is better than a failed command or a crash.
 */

import { readFileSync } from "node:fs";

let last: NodeJS.MemoryUsage = { rss: 0, heapTotal: 0, heapUsed: 0, external: 0, arrayBuffers: 0 };

export function measureMemory(): NodeJS.MemoryUsage {
  try {
    last = process.memoryUsage();
  } catch {
    // Keep the previous measurement.
  }
  return last;
}

/**
 * Returns the resident memory without mapped files (RssAnon). The kernel can reclaim this memory only by killing the process.
 * Returns the whole RSS if /proc cannot be read.
 */
export function measureAnonymousBytes(): number {
  try {
    const found = /^RssAnon:\s+(\d+) kB/m.exec(readFileSync("/proc/self/status", "latin1"))?.[1];
    if (found !== undefined) return 1024 * Number(found);
  } catch {
    // Fall back to the whole RSS.
  }
  return measureMemory().rss;
}
