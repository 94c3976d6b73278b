/**
 * Tracks V8's garbage collections on this thread. A PerformanceObserver reports them up to one turn late, so a GCProfiler covers
 * the current turn when that is needed.
 *
 * Invariant: a GCProfiler is kept for at most one turn, so that the object is not promoted to the old generation. Even a stopped
 * profiler keeps recording until it is garbage-collected. An old one would add about 60 µs and 10 KiB to each young collection,
 * until the next full collection.
 */

import { constants, type PerformanceEntry, PerformanceObserver } from "node:perf_hooks";
import { GCProfiler } from "node:v8";

export class CollectionLog {
  /** The number of finished young and full collections, not counting those of the current turn. */
  endedCount = 0;
  readonly #observer = new PerformanceObserver((list) => this.#take(list.getEntries()));
  #isMarking = false;

  start(): void {
    this.#observer.observe({ entryTypes: ["gc"] });
  }

  stop(): void {
    this.#observer.disconnect();
  }

  /** Calls `then` at the end of the turn, with whether an incremental full collection is in progress at that moment. */
  askIfMarking(then: (isMarking: boolean) => void): void {
    const profiler = new GCProfiler();
    profiler.start();
    setImmediate(() => {
      // By now, the observer has received all collections from before the profiler started.
      this.#take(this.#observer.takeRecords());
      let isMarking = this.#isMarking;
      for (const { gcType } of profiler.stop()?.statistics ?? []) {
        if (gcType === "IncrementalMarking") isMarking = true;
        if (gcType === "MarkSweepCompact") isMarking = false;
      }
      then(isMarking);
    });
  }

  #take(entries: readonly PerformanceEntry[]): void {
    for (const entry of entries) {
      const { kind } = (entry as PerformanceEntry & { readonly detail: { readonly kind: number } }).detail;
      if (kind === constants.NODE_PERFORMANCE_GC_INCREMENTAL) this.#isMarking = true;
      if (kind === constants.NODE_PERFORMANCE_GC_MAJOR) this.#isMarking = false;
      if (kind === constants.NODE_PERFORMANCE_GC_MAJOR || kind === constants.NODE_PERFORMANCE_GC_MINOR)
        this.endedCount++;
    }
  }
}
