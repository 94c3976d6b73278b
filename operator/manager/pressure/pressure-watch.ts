/**
 * Measures how long each node's command thread has been busy, and reports whether adding nodes would help. In memory only.
 * Outdated load must not cause a scale-out. So the measurement restarts after a move, a gap in the node's reports, or a change of
 * the leading manager.
 */

import type { MoveSummary } from "../../../node/meta/api/moves-api.ts";
import { BUSY_MINUTES, BUSY_PERCENT, type NodePressure } from "../../../node/meta/api/pressure-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import type { ThreadReport } from "../../../node/meta/reports/thread-report.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import { judgePressure, type PressureView } from "./core/relief.ts";

const BUSY_MS = BUSY_MINUTES * 60_000;
/** How long a pressure report is cached. Computing it iterates over all replicas. */
const REUSE_MS = 10_000;

export interface PressureWatchDeps extends Pick<PressureView, "loadsOf"> {
  /** The node's last thread report. Undefined unless the node is alive. */
  threadOf(node: NodeId): ThreadReport | undefined;
  moves(): MoveSummary | undefined;
}

export class PressureWatch {
  readonly #deps: PressureWatchDeps;
  readonly #busySinceMs = new Map<NodeId, number>();
  #last: { readonly state: ClusterState; readonly atMs: number; readonly report: NodePressure[] } | undefined;

  constructor(deps: PressureWatchDeps) {
    this.#deps = deps;
  }

  /** Records the time at which each node became busy. Called on every planning pass. */
  watch(state: ClusterState, nowMs: number): void {
    if (!this.#isAtRest) {
      this.#busySinceMs.clear();
      return;
    }
    for (const id of state.nodes.keys()) {
      if ((this.#deps.threadOf(id)?.busyPercent ?? 0) > BUSY_PERCENT) this.#busySinceMs.getOrInsert(id, nowMs);
      else this.#busySinceMs.delete(id);
    }
  }

  /**
   * Reports for each node whether adding nodes would take load off its disk and thread.
   * Returns undefined while replicas are moving, or while moves cannot be planned.
   */
  report(state: ClusterState, nowMs: number): NodePressure[] | undefined {
    if (!this.#isAtRest) return undefined;
    if (this.#last?.state !== state || nowMs - this.#last.atMs >= REUSE_MS) {
      const busy = new Map<NodeId, ThreadReport>();
      for (const [id, sinceMs] of this.#busySinceMs) {
        const thread = this.#deps.threadOf(id);
        if (thread && nowMs - sinceMs >= BUSY_MS) busy.set(id, thread);
      }
      this.#last = { state, atMs: nowMs, report: judgePressure(state, { busy, loadsOf: this.#deps.loadsOf }) };
    }
    return this.#last.report;
  }

  get #isAtRest(): boolean {
    return this.#deps.moves()?.running === 0;
  }
}
