/**
 * Decides whether an election in a consistent table was caused by the old leader's failure.
 * This affects only how the election is reported to users.
 * As a rule, the winner must have been running under the old leader, and then have lost contact with that leader.
 * So a contested election does not count as a failure, and neither does an election after all nodes restarted.
 */

import type { NodeId } from "../../../node/meta/ids.ts";
import { type ClusterState, isRetired } from "../core/cluster-state.ts";
import { leaderNodeOf, type PlacedSlot } from "../core/slot-changes.ts";
import type { NodeReports } from "../failover/core/leases.ts";
import { isUnresponsive } from "../failover/core/witnesses.ts";

/**
 * A node's last restart. `lastHeardMs` is the time of the old process's last heartbeat.
 * `assignments` are the slot assignments from when the new process registered.
 */
interface Restart {
  readonly lastHeardMs: number;
  readonly assignments: ClusterState["assignments"];
}

export class LeaderFailures {
  readonly #reportsOf: (state: ClusterState) => NodeReports;
  readonly #restarts = new Map<NodeId, Restart>();
  #nodes: ClusterState["nodes"] = new Map();

  constructor(reportsOf: (state: ClusterState) => NodeReports) {
    this.#reportsOf = reportsOf;
  }

  /**
   * Records which nodes have restarted, and when their previous process was last heard from.
   * Call this as soon as a state is committed, before a restarted node's new reports replace those of its previous process.
   */
  follow(state: ClusterState): void {
    if (state.nodes === this.#nodes) return;
    for (const [node, { startId }] of this.#nodes) {
      const record = state.nodes.get(node);
      if (record === undefined) this.#restarts.delete(node);
      else if (record.startId !== startId) {
        const lastHeardMs = this.#reportsOf(state).reportOf(node)?.lastHeardMs ?? Number.NEGATIVE_INFINITY;
        this.#restarts.set(node, { lastHeardMs, assignments: state.assignments });
      }
    }
    this.#nodes = state.nodes;
  }

  /** Returns a function that checks whether an election replaced a failed leader. It takes the slot as it was before the election. */
  judge(state: ClusterState): (before: PlacedSlot, winner: NodeId) => boolean {
    const reports = this.#reportsOf(state);
    return ({ table, index, slot }, winner) => {
      const former = leaderNodeOf(slot);
      if (former === undefined || former === winner) return false;
      if (!state.nodes.has(former) || isRetired(state, former)) return true;
      // A node asks for its leaders to be evicted before it stops cleanly. So this leader change is planned, and not a failure.
      if (state.nodes.get(former)?.isRelieved) return false;
      const report = reports.reportOf(winner);
      const restart = this.#restarts.get(former);
      if (restart !== undefined && restart.assignments.get(table)?.[index]?.term === slot.term)
        return report !== undefined && report.readySinceMs <= restart.lastHeardMs;
      const peer = report?.peers.find(({ node }) => node === former);
      return peer?.heardAgoMs !== undefined && isUnresponsive(peer);
    };
  }
}
