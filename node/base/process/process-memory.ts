/**
 * The memory of this process as Node counts it. Node reads part of it from /proc, which fails where no more files can be opened:
 * then it is what was measured last, since a figure that is a moment old must not cost anybody an answer, or the process.
 */

import { readFileSync } from "node:fs";

let last: NodeJS.MemoryUsage = { rss: 0, heapTotal: 0, heapUsed: 0, external: 0, arrayBuffers: 0 };

export function measureMemory(): NodeJS.MemoryUsage {
  try {
    last = process.memoryUsage();
  } catch {
    // The last one stands.
  }
  return last;
}

/**
 * What the kernel can take from this process only by ending it: its memory without the files that are mapped. Where there is no /proc
 * or it cannot be read, all of its memory.
 */
export function measureAnonymousBytes(): number {
  try {
    const found = /^RssAnon:\s+(\d+) kB/m.exec(readFileSync("/proc/self/status", "latin1"))?.[1];
    if (found !== undefined) return 1024 * Number(found);
  } catch {
    // As without /proc.
  }
  return measureMemory().rss;
}
