/** What a node sets for its whole process, so that commands cost less and work beside the data's thread delays them less. */

import { readdirSync, readFileSync } from "node:fs";
import { getPriority, setPriority } from "node:os";
import { setFlagsFromString } from "node:v8";
import { type Clock, every } from "../base/clock.ts";
import { HTTP_THREAD_NAME } from "../base/network/admin-http.ts";
import { tuneBufferGrowth, tuneHeapGrowth } from "../base/process/heap-growth.ts";
import { IO_THREAD_NAME } from "../base/process/io-threads.ts";
import { DEFAULT_CACHE_BYTES } from "../base/process/memory-limit.ts";

const TUNE_EVERY_MS = 1000;
/** Where cores are short, a thread that is nicer by this much gets about a sixth of what the data's thread gets. */
const NICER_BY = 8;
const NICEST = 19;
/** V8's default of 920 bytes ends the inlining in the middle of a command's way, which is made of many small methods. */
const INLINED_BYTES = 2500;

export interface ProcessSizes {
  readonly memoryBytes: number;
  /** 0 if nobody chose it. Whoever chooses a small cache wants a small process. */
  readonly cacheBytes: number;
}

/** Tunes now and from time to time, since threads are made as they are needed. */
export function tuneProcess(clock: Clock, { memoryBytes, cacheBytes }: ProcessSizes): void {
  setFlagsFromString(`--max-inlined-bytecode-size-cumulative=${INLINED_BYTES}`);
  tuneHeapGrowth(clock, memoryBytes);
  if (cacheBytes === 0 || cacheBytes >= DEFAULT_CACHE_BYTES) tuneBufferGrowth(clock, memoryBytes);
  lowerOtherThreads();
  every(clock, TUNE_EVERY_MS, lowerOtherThreads);
}

/** These are the threads of the storage engine, of file I/O, and of V8's collector and compiler. The HTTP and I/O threads must answer in time. */
function lowerOtherThreads(): void {
  try {
    const priority = Math.min(NICEST, getPriority() + NICER_BY);
    for (const thread of readdirSync("/proc/self/task").map(Number)) {
      if (thread === process.pid || getPriority(thread) === priority) continue;
      const name = readFileSync(`/proc/self/task/${thread}/comm`, "utf8").trim();
      if (name !== HTTP_THREAD_NAME && name !== IO_THREAD_NAME) setPriority(thread, priority);
    }
  } catch {
    // Only Linux has a priority for each thread, and a thread may have ended meanwhile.
  }
}
