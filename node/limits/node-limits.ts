/** The limits that a node lives within: what its place allows, what its options choose, and a warning where these differ. */

import type { Logger } from "../base/log.ts";
import { memoryLimitFor } from "../base/process/memory-limit.ts";
import type { Place } from "../base/process/place.ts";
import { type MemoryBudget, memoryBudget } from "./memory.ts";
import { type OpenFileBudget, openFileBudget } from "./open-files.ts";

/** The options that choose; 0 where nobody did. */
export interface ChosenLimits {
  readonly cacheBytes: number;
  readonly memoryBytes: number;
}

export interface NodeLimits {
  readonly openFileLimit: number;
  readonly openFiles: OpenFileBudget;
  /** What this node may take, in bytes. */
  readonly memoryLimit: number;
  readonly memory: MemoryBudget;
}

/** An option that is above the limit is kept, as nodes run so and may never fill their cache: the log says what it needs. */
export function findLimits(chosen: ChosenLimits, place: Place, log: Logger): NodeLimits {
  const memoryLimit = chosen.memoryBytes === 0 ? place.memoryBytes : chosen.memoryBytes;
  const memory = memoryBudget(memoryLimit, chosen.cacheBytes);
  const { cacheBytes } = memory;
  const neededBytes = memoryLimitFor(cacheBytes);
  if (neededBytes > memoryLimit) {
    log.warn(
      { option: "cacheBytes", cacheBytes, memoryLimit, neededBytes },
      "cacheBytes is more than the memory limit allows: the node may be killed; raise the limit, or choose a smaller cache",
    );
  }
  log.info({ memoryLimit, ...memory, openFileLimit: place.openFiles }, "resource limits");
  return { openFileLimit: place.openFiles, openFiles: openFileBudget(place.openFiles), memoryLimit, memory };
}
