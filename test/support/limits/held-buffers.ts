import { heapCollector } from "../../../node/base/process/heap-collector.ts";

const collect = heapCollector();

/**
 * Returns the total bytes of the buffers that are still reachable in this process.
 * Forces a garbage collection first, because test workers collect rarely and unreachable buffers would be counted too.
 */
export function measureHeldBuffers(): number {
  // Collect twice: V8 frees buffers on a background thread, and the second collection waits for that to finish.
  collect();
  collect();
  return process.memoryUsage().arrayBuffers;
}
