/** What a node sets for its whole process, so that commands cost less and work beside the data's thread delays them less. */

import { readdirSync, readFileSync } from "node:fs";
import { getPriority, setPriority } from "node:os";
import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { type Clock, every } from "../base/clock.ts";
import { HTTP_THREAD_NAME } from "../base/network/admin-http.ts";
import { IO_THREAD_NAME } from "../base/process/io-threads.ts";

const MIB = 1024 * 1024;
const TUNE_EVERY_MS = 1000;
/** Where cores are short, a thread that is nicer by this much gets about a sixth of what the data's thread gets. */
const NICER_BY = 8;
const NICEST = 19;
/** What the heap and new buffers together may grow by between two full collections: this share of the memory, at most. */
const GROWTH_SHARE = 1 / 12;
const MAX_GROWTH_BYTES = 128 * MIB;
/** V8's default of 920 bytes ends the inlining in the middle of a command's way, which is made of many small methods. */
const INLINED_BYTES = 2500;

/** Tunes now and from time to time, since threads are made as they are needed and the heap changes. */
export function tuneProcess(clock: Clock, memoryBytes: number): void {
  setFlagsFromString(`--max-inlined-bytecode-size-cumulative=${INLINED_BYTES}`);
  // What lives long in a node is outside the heap. V8 would take a burst for a sign that objects of its kind live long, make
  // all later ones old from the start, and free their buffers only by full collections.
  setFlagsFromString("--no-allocation-site-pretenuring");
  const tune = () => {
    setFlagsFromString(`--heap-growing-percent=${growthPercent(getHeapStatistics().used_heap_size, memoryBytes)}`);
    lowerOtherThreads();
  };
  tune();
  every(clock, TUNE_EVERY_MS, tune);
}

/**
 * V8 counts new buffers against the growth of the heap, which is small in a node. Left to itself it collects the whole
 * heap for every ten megabytes that pass through, and that is a third of the CPU of large values. 0 leaves it to V8.
 */
function growthPercent(heapBytes: number, memoryBytes: number): number {
  const percent = Math.floor((100 * Math.min(MAX_GROWTH_BYTES, GROWTH_SHARE * memoryBytes)) / heapBytes);
  return percent < 100 ? 0 : percent;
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
