/**
 * The nodes that were chosen for a batch of restarts and have not restarted yet. Their leaders are evicted, which is stored and
 * keeps them out of later batches, hand-overs and moves. This class only remembers when to undo that, in case the caller has died.
 * After a change of the leading manager, such a node stays without leaders until it restarts or a person undoes it.
 */

import type { Clock } from "../../../node/base/clock.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import { relieveNode } from "../failover/core/hand-overs.ts";

/** The default grace period of a pod. A node that is stopping has ended by then. */
export const RESERVED_MS = 60_000;

export class RestartReservations {
  readonly #clock: Clock;
  readonly #isAlive: (node: NodeId) => boolean;
  readonly #reserved = new Map<NodeId, { readonly startId: string; readonly untilMs: number }>();

  constructor(clock: Clock, isAlive: (node: NodeId) => boolean) {
    this.#clock = clock;
    this.#isAlive = isAlive;
  }

  /** Whether a node of a batch still runs. A replica that is placed now could count as in sync on a node that is about to stop. */
  get isStopping(): boolean {
    return this.#reserved.keys().some(this.#isAlive);
  }

  /** Evicts the leaders of the nodes. An eviction that somebody else asked for is never undone here. */
  reserve(state: ClusterState, nodes: readonly NodeId[]): ClusterState {
    const untilMs = this.#clock.monotonicMs() + RESERVED_MS;
    let next = state;
    for (const node of nodes) {
      const record = state.nodes.get(node);
      if (record === undefined || (record.isRelieved && !this.#reserved.has(node))) continue;
      this.#reserved.set(node, { startId: record.startId, untilMs });
      next = relieveNode(next, node, { isRelieved: true });
    }
    return next;
  }

  /** Gives nodes that were not restarted in time their leaders back. An entry is kept until that is committed. */
  release(committed: ClusterState, planned: ClusterState): ClusterState {
    let next = planned;
    for (const [node, { startId, untilMs }] of this.#reserved) {
      const record = committed.nodes.get(node);
      if (record?.startId !== startId || !record.isRelieved) this.#reserved.delete(node);
      else if (untilMs <= this.#clock.monotonicMs() && this.#isAlive(node))
        next = relieveNode(next, node, { isRelieved: false, startId });
    }
    return next;
  }
}
