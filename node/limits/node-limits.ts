/** The limits that a node lives within: what its place allows, what its options choose, and a warning where these differ. */

import type { Logger } from "../base/log.ts";
import { countIoThreads, IO_THREAD_BYTES } from "../base/process/io-threads.ts";
import { memoryLimitFor } from "../base/process/memory-limit.ts";
import type { Place } from "../base/process/place.ts";
import { type MemoryBudget, memoryBudget } from "./memory.ts";
import { type OpenFileBudget, openFileBudget } from "./open-files.ts";

/** The options that choose. A size is 0 if nobody chose it. */
export interface ChosenLimits {
  readonly cacheBytes: number;
  readonly memoryBytes: number;
  readonly ioThreads: number;
}

export interface NodeLimits {
  readonly openFileLimit: number;
  readonly openFiles: OpenFileBudget;
  /** What this node may take, in bytes. */
  readonly memoryLimit: number;
  readonly memory: MemoryBudget;
  readonly ioThreads: number;
}

/** An option that is above the limit is kept, as nodes run so and may never fill their cache: the log says what it needs. */
export function findLimits(chosen: ChosenLimits, place: Place, log: Logger): NodeLimits {
  const memoryLimit = chosen.memoryBytes === 0 ? place.memoryBytes : chosen.memoryBytes;
  const ioThreads = countIoThreads(chosen.ioThreads, { cores: place.cores, memoryBytes: memoryLimit });
  const memory = memoryBudget(memoryLimit, chosen.cacheBytes, ioThreads);
  const { cacheBytes } = memory;
  // As in the limit that the operator derives, only threads that were asked for count. Others take their memory from the buffers.
  const neededBytes = memoryLimitFor(cacheBytes) + Math.max(0, chosen.ioThreads) * IO_THREAD_BYTES;
  if (neededBytes > memoryLimit) {
    log.warn(
      { option: "cacheBytes", cacheBytes, memoryLimit, neededBytes },
      "cacheBytes is more than the memory limit allows: the node may be killed; raise the limit, or choose a smaller cache",
    );
  }
  log.info(
    { memoryLimit, ...memory, openFileLimit: place.openFiles, cores: place.cores, ioThreads },
    "resource limits",
  );
  return {
    openFileLimit: place.openFiles,
    openFiles: openFileBudget(place.openFiles, ioThreads),
    memoryLimit,
    memory,
    ioThreads,
  };
}
