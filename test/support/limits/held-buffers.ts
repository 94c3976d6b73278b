import { heapCollector } from "../../../node/base/process/heap-collector.ts";

const collect = heapCollector();

/** The bytes of the buffers that something in this process refers to. Workers collect rarely, so garbage would count too. */
export function measureHeldBuffers(): number {
  // Buffers are freed on another thread, and the second collection waits for that.
  collect();
  collect();
  return process.memoryUsage().arrayBuffers;
}
