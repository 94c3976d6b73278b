/**
 * Tracks the nodes that were chosen for a restart batch and have not restarted yet. Their leaders are evicted. The eviction is
 * stored, and excludes them from later batches, hand-overs and moves.
 * This class only remembers when to undo it, in case the caller has died.
 * Invariant: it never undoes an eviction that a user or the node itself requested, before or during the reservation.
 * A new leading manager knows no reservations, so a reserved node then leads nothing until it restarts or a user undoes the
 * eviction.
 */

import type { Clock } from "../../../node/base/clock.ts";
import type { HandOverRequest } from "../../../node/meta/api/leadership-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import { relieveNode } from "../failover/core/hand-overs.ts";

/** How long a reservation lasts. This is the pods' default termination grace period, so a stopping node has exited by then. */
export const RESERVED_MS = 60_000;

interface Reservation {
  readonly startId: string;
  readonly untilMs: number;
  /** Whether only the batch requested the eviction of the node's leaders. If so, the eviction ends with the reservation. */
  ownsEviction: boolean;
}

export class RestartReservations {
  readonly #clock: Clock;
  readonly #isAlive: (node: NodeId) => boolean;
  readonly #reserved = new Map<NodeId, Reservation>();

  constructor(clock: Clock, isAlive: (node: NodeId) => boolean) {
    this.#clock = clock;
    this.#isAlive = isAlive;
  }

  /**
   * Whether a node that is reserved for a restart is still running. No replicas are placed meanwhile, because a new replica could
   * count as in sync on a node that is about to stop.
   */
  get isStopping(): boolean {
    return this.#reserved.keys().some(this.#isAlive);
  }

  has(node: NodeId): boolean {
    return this.#reserved.has(node);
  }

  /**
   * Applies a hand-over request from a user or from the node itself.
   * Call this inside the metadata change, so that the reservation cannot expire in between.
   */
  applyRequest(state: ClusterState, node: NodeId, request: HandOverRequest): ClusterState {
    const reservation = this.#reserved.get(node);
    if (reservation && request.isRelieved && (request.startId ?? reservation.startId) === reservation.startId)
      reservation.ownsEviction = false;
    return relieveNode(state, node, request);
  }

  /** Reserves the nodes for a restart, and evicts their leaders. */
  reserve(state: ClusterState, nodes: readonly NodeId[]): ClusterState {
    const untilMs = this.#clock.monotonicMs() + RESERVED_MS;
    let next = state;
    for (const node of nodes) {
      const record = state.nodes.get(node);
      if (record === undefined) continue;
      const { startId, isRelieved } = record;
      const before = this.#reserved.get(node);
      const ownsEviction = !isRelieved || (before?.startId === startId && before.ownsEviction);
      this.#reserved.set(node, { startId, untilMs, ownsEviction });
      next = relieveNode(next, node, { isRelieved: true });
    }
    return next;
  }

  /** Undoes the leader eviction of nodes that were not restarted in time. The reservation is kept until that change is committed. */
  release(committed: ClusterState, planned: ClusterState): ClusterState {
    let next = planned;
    for (const [node, { startId, untilMs, ownsEviction }] of this.#reserved) {
      const record = committed.nodes.get(node);
      const isExpired = untilMs <= this.#clock.monotonicMs();
      if (record?.startId !== startId || !record.isRelieved || (isExpired && !ownsEviction))
        this.#reserved.delete(node);
      else if (isExpired && this.#isAlive(node)) next = relieveNode(next, node, { isRelieved: false, startId });
    }
    return next;
  }
}
