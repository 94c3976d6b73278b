/** How often the event loop has run and how long it was busy, for the `eventloop_` fields of INFO. */

import { performance } from "node:perf_hooks";

/** The weight of the newest second in the smoothed figures. */
const WEIGHT = 0.25;

interface Use {
  readonly cycleCount: number;
  readonly busyMs: number;
}

/** Returns the total time for which this thread's event loop has been busy. */
export function measureBusyMs(): number {
  return performance.eventLoopUtilization().active;
}

function measure(): Use {
  return {
    cycleCount: performance.nodeTiming.uvMetricsInfo.loopCount,
    busyMs: measureBusyMs(),
  };
}

export class EventLoopUse {
  #start = measure();
  #last = this.#start;
  #cyclesPerSecond = 0;
  #busyMsPerSecond = 0;

  /** Updates the moving averages of event-loop iterations and busy time. Call it once a second. */
  tick(): void {
    const now = measure();
    this.#cyclesPerSecond += WEIGHT * (now.cycleCount - this.#last.cycleCount - this.#cyclesPerSecond);
    this.#busyMsPerSecond += WEIGHT * (now.busyMs - this.#last.busyMs - this.#busyMsPerSecond);
    this.#last = now;
  }

  reset(): void {
    this.#start = measure();
  }

  describe(): Readonly<Record<string, number>> {
    const now = measure();
    return {
      eventloop_cycles: now.cycleCount - this.#start.cycleCount,
      eventloop_duration_sum: Math.round(1000 * (now.busyMs - this.#start.busyMs)),
      instantaneous_eventloop_cycles_per_sec: Math.round(this.#cyclesPerSecond),
      instantaneous_eventloop_duration_usec: Math.round(
        (1000 * this.#busyMsPerSecond) / Math.max(1, this.#cyclesPerSecond),
      ),
    };
  }
}
