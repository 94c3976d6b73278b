/**
 * What V8's collector has done on this thread. A PerformanceObserver is notified of it up to a turn late, and a GCProfiler at once.
 * Invariant: a profiler runs for one turn at most. A stopped one goes on recording until it is collected itself, and one that
 * has grown old would so add some 60 µs and 10 KiB to each young collection until the next full one.
 */

import { constants, type PerformanceEntry, PerformanceObserver } from "node:perf_hooks";
import { GCProfiler } from "node:v8";

export class CollectionLog {
  /** Collections of either kind that have ended, without those of the present turn. */
  endedCount = 0;
  readonly #observer = new PerformanceObserver((list) => this.#take(list.getEntries()));
  #isMarking = false;

  start(): void {
    this.#observer.observe({ entryTypes: ["gc"] });
  }

  stop(): void {
    this.#observer.disconnect();
  }

  /** Reports at the end of the turn whether a full collection is under way in steps at that very moment. */
  askIfMarking(then: (isMarking: boolean) => void): void {
    const profiler = new GCProfiler();
    profiler.start();
    setImmediate(() => {
      // The observer has by now all that happened before the profiler began.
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
