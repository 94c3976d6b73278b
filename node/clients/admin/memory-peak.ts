/** Measures the memory use of this process and tracks its peak. It is sampled once a second. */

import { measureMemory } from "../../base/process/process-memory.ts";

export class MemoryPeak {
  /** The memory in use when the node started. */
  readonly #startBytes: number;
  #peakBytes = 0;

  constructor() {
    this.#startBytes = usedBytes(measureMemory());
  }

  measure(): { readonly used: NodeJS.MemoryUsage; readonly startBytes: number; readonly peakBytes: number } {
    const used = measureMemory();
    this.#peakBytes = Math.max(this.#peakBytes, usedBytes(used));
    return { used, startBytes: this.#startBytes, peakBytes: this.#peakBytes };
  }
}

function usedBytes({ heapUsed, external }: NodeJS.MemoryUsage): number {
  return heapUsed + external;
}
