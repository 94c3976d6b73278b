/**
 * Frees the buffers of an I/O thread's reads soon after their use. The thread makes few other objects, so V8 by itself would let
 * tens of megabytes of them pile up. Its heap is small, which makes a full collection a matter of milliseconds.
 */

import { getHeapStatistics } from "node:v8";
import { heapCollector } from "../../base/process/heap-collector.ts";

const SWEEP_EVERY_BYTES = 2 * 1024 * 1024;
/** Growth of the buffers that survive a collection of young objects, after which the whole heap is collected. */
const MAX_GROWTH_BYTES = 6 * 1024 * 1024;

export class ReadSweeper {
  readonly #collectYoung = heapCollector("young");
  readonly #collectAll = heapCollector();
  #unsweptBytes = 0;
  /** The least that buffers have taken since the last full collection. */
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
