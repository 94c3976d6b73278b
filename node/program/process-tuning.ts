/**
 * Process-wide V8 flags and thread priorities of a node.
 * They make commands cheaper, and keep background threads from delaying them.
 */

import { readdirSync, readFileSync } from "node:fs";
import { getPriority, setPriority } from "node:os";
import { setFlagsFromString } from "node:v8";
import { type Clock, every } from "../base/clock.ts";
import { HTTP_THREAD_NAME } from "../base/network/admin-http.ts";
import { tuneBufferGrowth, tuneHeapGrowth } from "../base/process/heap-growth.ts";
import { IO_THREAD_NAME } from "../base/process/io-threads.ts";
import { DEFAULT_CACHE_BYTES } from "../base/process/memory-limit.ts";

const TUNE_EVERY_MS = 1000;
/** The extra niceness of background threads. When CPU is scarce, each gets about a sixth of the command thread's share. */
const NICER_BY = 8;
const NICEST = 19;
/**
 * Below this memory limit, V8's threads keep their priority. Each job in the compiler's queue holds memory, and the queue has no
 * bound. On a node that starts under load with little CPU, the jobs would add up to over 100 MiB.
 */
const SLOW_COMPILER_FROM_BYTES = 512 * 1024 * 1024;
const V8_THREAD_NAME = "node-V8Worker";
/** V8's inlining budget. The default of 920 bytes runs out partway along a command's path, which consists of many small methods. */
const INLINED_BYTES = 2500;

export interface ProcessSizes {
  readonly memoryBytes: number;
  /** The configured cache size, or 0 if it is unset. A small cache is taken as a request for a small process. */
  readonly cacheBytes: number;
}

/** Tunes the process. Thread priorities are reapplied periodically, because threads are created on demand. */
export function tuneProcess(clock: Clock, { memoryBytes, cacheBytes }: ProcessSizes): void {
  setFlagsFromString(`--max-inlined-bytecode-size-cumulative=${INLINED_BYTES}`);
  tuneHeapGrowth(clock, memoryBytes);
  if (cacheBytes === 0 || cacheBytes >= DEFAULT_CACHE_BYTES) tuneBufferGrowth(clock, memoryBytes);
  // The HTTP thread and the clients' I/O threads must answer promptly.
  const spared = [
    HTTP_THREAD_NAME,
    IO_THREAD_NAME,
    ...(memoryBytes < SLOW_COMPILER_FROM_BYTES ? [V8_THREAD_NAME] : []),
  ];
  lowerOtherThreads(spared);
  every(clock, TUNE_EVERY_MS, () => lowerOtherThreads(spared));
}

/**
 * Lowers the priority of the threads of the storage engine, of file I/O, and of V8's collector and compiler.
 * @param spared the names of the threads that keep theirs.
 */
function lowerOtherThreads(spared: readonly string[]): void {
  try {
    const priority = Math.min(NICEST, getPriority() + NICER_BY);
    for (const thread of readdirSync("/proc/self/task").map(Number)) {
      if (thread === process.pid || getPriority(thread) === priority) continue;
      const name = readFileSync(`/proc/self/task/${thread}/comm`, "utf8").trim();
      if (!spared.includes(name)) setPriority(thread, priority);
    }
  } catch {
    // Ignore the error. Per-thread priorities exist only on Linux, and a thread may have exited since it was listed.
  }
}
