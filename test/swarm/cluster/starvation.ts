/**
 * Detects when an overloaded test machine starves a process of CPU. To the process's peers that looks like an unplanned pause, so
 * the checks must tolerate the same effects as for the fault `pause`. Only time spent waiting for a core counts, so a process
 * that blocks its own thread is not excused. If the sampler itself runs very late, all processes count as starved.
 */

import { readFileSync } from "node:fs";
import { SystemClock } from "../../../node/base/clock.ts";

const clock = new SystemClock();
const SAMPLE_MS = 250;
/** A process that waits this long for a core counts as starved. For comparison, a node's lease lasts 600 ms. */
const STARVED_MS = 400;

function readWaitedMs(pid: number): number | undefined {
  try {
    return Number(readFileSync(`/proc/${pid}/schedstat`, "utf8").split(" ")[1]) / 1e6;
  } catch {
    return undefined;
  }
}

export class StarvationWatch {
  readonly #starvedMs = new Map<string, number>();
  /** The last two samples of each pid's total time spent waiting for a core. */
  readonly #waitedMs = new Map<number, number[]>();

  /** Starts sampling, which continues until the test process exits. */
  start(listProcesses: () => readonly { readonly name: string; readonly pid: number }[]): void {
    const dueMs = clock.monotonicMs() + SAMPLE_MS;
    clock.after(SAMPLE_MS, () => {
      const isLate = clock.monotonicMs() - dueMs > 2 * STARVED_MS;
      for (const { name, pid } of listProcesses()) {
        const waitedMs = readWaitedMs(pid);
        if (waitedMs === undefined) continue;
        const earlier = this.#waitedMs.get(pid) ?? [waitedMs];
        const isStarved = isLate || waitedMs - Math.min(...earlier) > STARVED_MS;
        if (isStarved && !this.#starvedMs.has(name)) this.#starvedMs.set(name, dueMs - 2 * SAMPLE_MS);
        this.#waitedMs.set(pid, [...earlier.slice(-1), waitedMs]);
      }
      this.start(listProcesses);
    });
  }

  /**
   * Returns the processes that were starved of CPU since the last call, each with the earliest time at which that may have begun.
   */
  take(): { readonly name: string; readonly sinceMs: number }[] {
    const all = [...this.#starvedMs].map(([name, sinceMs]) => ({ name, sinceMs }));
    this.#starvedMs.clear();
    return all;
  }
}
