/** What V8's collector has done on this thread. Its profiler is asked, because a PerformanceObserver is told a turn too late. */

import { GCProfiler } from "node:v8";

export interface Collections {
  /** Whether a full collection is under way in steps. */
  readonly isMarking: boolean;
  /** Collections of either kind that have ended since the log was last read. */
  readonly endedCount: number;
}

export class CollectionLog {
  readonly #profiler = new GCProfiler();
  #isMarking = false;

  /** The log grows with each collection until it is read. */
  start(): void {
    this.#profiler.start();
  }

  stop(): void {
    this.#profiler.stop();
  }

  read(): Collections {
    const events = this.#profiler.stop()?.statistics ?? [];
    this.#profiler.start();
    let endedCount = 0;
    for (const { gcType } of events) {
      if (gcType === "IncrementalMarking") this.#isMarking = true;
      if (gcType === "MarkSweepCompact") this.#isMarking = false;
      if (gcType === "MarkSweepCompact" || gcType === "Scavenge") endedCount++;
    }
    return { isMarking: this.#isMarking, endedCount };
  }
}
