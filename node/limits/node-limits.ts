/** Derives a node's resource limits from the system's limits and the node's options, and warns if they conflict. */

import type { Logger } from "../base/log.ts";
import { countIoThreads, IO_THREAD_BYTES } from "../base/process/io-threads.ts";
import { memoryLimitFor } from "../base/process/memory-limit.ts";
import type { Place } from "../base/process/place.ts";
import { type MemoryBudget, memoryBudget } from "./memory.ts";
import { type OpenFileBudget, openFileBudget } from "./open-files.ts";

/** The options that affect the limits. A size is 0 if its option is unset. */
export interface ChosenLimits {
  readonly cacheBytes: number;
  readonly memoryBytes: number;
  readonly ioThreads: number;
}

export interface NodeLimits {
  readonly openFileLimit: number;
  readonly openFiles: OpenFileBudget;
  /** The node's memory limit, in bytes. */
  readonly memoryLimit: number;
  readonly memory: MemoryBudget;
  readonly ioThreads: number;
}

/**
 * Computes and logs the node's limits. A cache that is too large for the memory limit only causes a warning, because existing
 * nodes run that way and may never fill their cache.
 */
export function findLimits(chosen: ChosenLimits, place: Place, log: Logger): NodeLimits {
  const memoryLimit = chosen.memoryBytes === 0 ? place.memoryBytes : chosen.memoryBytes;
  const ioThreads = countIoThreads(chosen.ioThreads, { cores: place.cores, memoryBytes: memoryLimit });
  const memory = memoryBudget(memoryLimit, chosen.cacheBytes, ioThreads);
  const { cacheBytes } = memory;
  // Compute the memory limit that this cache size needs, in the same way as the operator. I/O threads add to it only if their
  // number is configured. If it is automatic, their memory comes out of the budget for buffers.
  const neededBytes = memoryLimitFor(cacheBytes) + Math.max(0, chosen.ioThreads) * IO_THREAD_BYTES;
  if (neededBytes > memoryLimit) {
    log.warn(
      { option: "cacheBytes", cacheBytes, memoryLimit, neededBytes },
      "cacheBytes is more than the memory limit allows: the node may be killed; raise the limit, or choose a smaller cache",
    );
  }
  log.info(
    { memoryLimit, ...toLogFields(memory), openFileLimit: place.openFiles, cores: place.cores, ioThreads },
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

/** Converts the budget to log fields. `memtableBytes` is logged as `writeBufferBytes`, because that field name has been released. */
function toLogFields({ memtableBytes, ...rest }: MemoryBudget): Record<string, unknown> {
  return { ...rest, writeBufferBytes: memtableBytes };
}
