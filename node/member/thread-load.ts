/** How busy the node's one thread is, and with which table: a table whose slots lead together cannot use a second node. */

import type { NodeLoad } from "../meta/api/manager-api.ts";
import type { TableId } from "../meta/ids.ts";

/** The load is averaged over about this time, so that a burst is no news. */
const AVERAGE_MS = 60_000;

export class ThreadLoad {
  #share = 0;
  #last: { readonly nowMs: number; readonly busyMs: number } | undefined;

  /**
   * @param sample.busyMs for how long the thread has not been waiting for work, since its start.
   * @param rates commands a second in the slots that the node leads, by table.
   */
  report(sample: { readonly nowMs: number; readonly busyMs: number }, rates: Map<TableId, number>): NodeLoad["thread"] {
    const { nowMs, busyMs } = this.#last ?? sample;
    const elapsedMs = sample.nowMs - nowMs;
    this.#last = sample;
    if (elapsedMs > 0) {
      const share = Math.min(1, (sample.busyMs - busyMs) / elapsedMs);
      this.#share += (share - this.#share) * (1 - Math.exp(-elapsedMs / AVERAGE_MS));
    }
    const total = rates.values().reduce((sum, rate) => sum + rate, 0);
    const mainTable = rates.entries().find(([, rate]) => 2 * rate > total)?.[0];
    return { busyPercent: Math.max(0, Math.round(100 * this.#share)), mainTable };
  }
}
