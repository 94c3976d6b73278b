/**
 * Triggers garbage collection to free an I/O thread's read buffers promptly. The thread allocates few other objects, so V8 would
 * otherwise let tens of megabytes of buffers pile up. The thread's heap is small, so a full collection takes only milliseconds.
 */

import { getHeapStatistics } from "node:v8";
import { heapCollector } from "../../base/process/heap-collector.ts";

const SWEEP_EVERY_BYTES = 2 * 1024 * 1024;
/** A full collection runs once the buffers that survive young-generation collections have grown by this much. */
const MAX_GROWTH_BYTES = 6 * 1024 * 1024;

export class ReadSweeper {
  readonly #collectYoung = heapCollector("young");
  readonly #collectAll = heapCollector();
  #unsweptBytes = 0;
  /** The lowest buffer memory measured since the last full collection. */
  #leastBytes = Number.POSITIVE_INFINITY;

  noteRead(sizeBytes: number): void {
    this.#unsweptBytes += sizeBytes;
    if (this.#unsweptBytes < SWEEP_EVERY_BYTES) return;
    this.#unsweptBytes = 0;
    this.#collectYoung();
    const bufferBytes = getHeapStatistics().external_memory;
    this.#leastBytes = Math.min(this.#leastBytes, bufferBytes);
    if (bufferBytes - this.#leastBytes < MAX_GROWTH_BYTES) return;
    this.#collectAll();
    this.#leastBytes = getHeapStatistics().external_memory;
  }
}
