/**
 * V8 counts new buffers against the growth of the heap, which is small in a process that mostly moves bytes. Left to itself it
 * collects the whole heap for every ten megabytes that pass through, and that is a third of the CPU of large values.
 */

import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { type Clock, every } from "../clock.ts";
import { reuseFreePages } from "./allocator.ts";

const TUNE_EVERY_MS = 1000;
/** What the heap and new buffers together may grow by between two full collections: this share of the memory, at most. */
const GROWTH_SHARE = 1 / 12;
const MAX_GROWTH_BYTES = 128 * 1024 * 1024;
/** A larger heap grows by V8's own rule. */
const LEAST_GROWTH_PERCENT = 50;
/** With this much memory, garbage and free pages of some hundred megabytes take nothing from a node's cache. */
const ROOMY_BYTES = 2 * 1024 * 1024 * 1024;
const REUSED = { largestBytes: 4 * 1024 * 1024, keptBytes: 32 * 1024 * 1024 };

/** Makes full collections rarer for the rest of the process. It tunes from time to time, since the heap changes. */
export function tuneHeapGrowth(clock: Clock, memoryBytes: number): void {
  // V8 would take a burst for a sign that objects of its kind live long, make all later ones old from the start, and free
  // their buffers only by full collections.
  setFlagsFromString("--no-allocation-site-pretenuring");
  const tune = () =>
    setFlagsFromString(`--heap-growing-percent=${growthPercent(getHeapStatistics().used_heap_size, memoryBytes)}`);
  tune();
  every(clock, TUNE_EVERY_MS, tune);
}

/**
 * Lets buffers grow by as much again as the heap may. Otherwise V8 collects the whole heap for every 64 MB of them,
 * whatever the heap's limit is. Large buffers also reuse freed memory. It does nothing unless memory is plentiful.
 */
export function tuneBufferGrowth(clock: Clock, memoryBytes: number): void {
  if (memoryBytes < ROOMY_BYTES) return;
  reuseFreePages(REUSED.largestBytes, REUSED.keptBytes);
  const tune = () => {
    const factor = 1 + MAX_GROWTH_BYTES / Math.max(MAX_GROWTH_BYTES, getHeapStatistics().external_memory);
    setFlagsFromString(`--external-memory-max-growing-factor=${factor.toFixed(4)}`);
  };
  tune();
  setFlagsFromString("--external-memory-accounted-in-global-limit");
  every(clock, TUNE_EVERY_MS, tune);
}

/** 0 leaves it to V8. */
function growthPercent(heapBytes: number, memoryBytes: number): number {
  const percent = Math.floor((100 * Math.min(MAX_GROWTH_BYTES, GROWTH_SHARE * memoryBytes)) / heapBytes);
  return percent < LEAST_GROWTH_PERCENT ? 0 : percent;
}
