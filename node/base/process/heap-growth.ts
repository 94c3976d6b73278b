/**
 * Tunes V8 to run fewer full garbage collections. V8 counts new buffers towards the heap's growth limit, which is low because our
 * heap is small. By default it runs a full collection for every 10 MB of buffers.
 * With large values, that takes a third of the CPU time.
 */

import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { type Clock, every } from "../clock.ts";
import { reuseFreePages } from "./allocator.ts";

const TUNE_EVERY_MS = 1000;
/** Between two full collections, the heap and new buffers together may grow by at most this share of the process's memory. */
const GROWTH_SHARE = 1 / 12;
const MAX_GROWTH_BYTES = 128 * 1024 * 1024;
/**
 * We override V8's heap growth only if our growth budget is at least this percentage of the current heap.
 * A larger heap uses V8's default.
 */
const LEAST_GROWTH_PERCENT = 50;
/**
 * A node with at least this memory limit is tuned to trade memory for speed.
 * It can afford a few hundred megabytes of garbage and unreleased pages without shrinking its cache.
 */
const ROOMY_BYTES = 2 * 1024 * 1024 * 1024;
const REUSED = { largestBytes: 4 * 1024 * 1024, keptBytes: 32 * 1024 * 1024 };

/**
 * Makes full collections rarer for the lifetime of the process.
 * The setting depends on the heap's size, so it is updated periodically.
 */
export function tuneHeapGrowth(clock: Clock, memoryBytes: number): void {
  // Disable pretenuring. After a burst, V8 would allocate all later objects of the same kind in the old generation.
  // Only full collections would then free their buffers.
  setFlagsFromString("--no-allocation-site-pretenuring");
  const tune = () =>
    setFlagsFromString(`--heap-growing-percent=${growthPercent(getHeapStatistics().used_heap_size, memoryBytes)}`);
  tune();
  every(clock, TUNE_EVERY_MS, tune);
}

/**
 * Gives buffers their own growth allowance, as large as the heap's. Otherwise V8 runs a full collection for every 64 MB of
 * buffers, regardless of the heap's limit. It also makes large buffers reuse freed memory. Does nothing below ROOMY_BYTES.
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

/** Returns the value for `--heap-growing-percent`. 0 selects V8's default. */
function growthPercent(heapBytes: number, memoryBytes: number): number {
  const percent = Math.floor((100 * Math.min(MAX_GROWTH_BYTES, GROWTH_SHARE * memoryBytes)) / heapBytes);
  return percent < LEAST_GROWTH_PERCENT ? 0 : percent;
}
