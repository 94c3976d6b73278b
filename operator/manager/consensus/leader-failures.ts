/**
 * Distinguishes elections caused by a leader's failure from other elections, such as contested ones or those after a restart of
 * all nodes.
 * A leader counts as failed only if its successor was running at the same time and then lost contact with it.
 * This affects only reports to users.
 */

import type { NodeId } from "../../../node/meta/ids.ts";
import { type ClusterState, isRetired } from "../core/cluster-state.ts";
import { leaderNodeOf, type PlacedSlot } from "../core/slot-changes.ts";
import type { NodeReports } from "../failover/core/leases.ts";
import { isUnresponsive } from "../failover/core/witnesses.ts";

/** The last heartbeat time of a node's previous process, and the assignments when its new process registered. */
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
   * Records which nodes have restarted. Call this with each committed state. When a restart is committed, the node's last report
   * is still from its previous process, so it shows when that process was last heard.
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

  /** Returns a function that says whether the node that led a slot before an election had failed. */
  judge(state: ClusterState): (before: PlacedSlot, winner: NodeId) => boolean {
    const reports = this.#reportsOf(state);
    return ({ table, index, slot }, winner) => {
      const former = leaderNodeOf(slot);
      if (former === undefined || former === winner) return false;
      if (!state.nodes.has(former) || isRetired(state, former)) return true;
      // A node whose leaders were evicted has not failed. A node requests this eviction before it stops cleanly.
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
