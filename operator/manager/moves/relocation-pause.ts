/**
 * Delays optional moves, such as those for balance, while pods are being rescheduled.
 * In a rolling update or a drain of Kubernetes nodes, pods change machines one by one.
 * Reacting to each change would move the same data several times.
 * The pause is tracked in memory only, so a new leading manager starts it again.
 */

import type { NodeId } from "../../../node/meta/ids.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import type { PlannedMove } from "./core/table-balance.ts";

/** Optional moves are paused while pods are being rescheduled. The pause ends when no node has stopped or started for this long. */
export const QUIET_MS = 60_000;
/**
 * While a node is down, optional moves stay paused for this long after the last node stop or start, instead of QUIET_MS.
 * The node's pod may just be rescheduling, and attaching its volume to another machine can take minutes.
 */
export const QUIET_WITH_NODE_DOWN_MS = 5 * 60_000;
/**
 * The pause for rescheduled pods ends after this long, even if nodes keep restarting.
 * Otherwise a crash-looping node could forever delay the moves that spread a slot's replicas over machines.
 */
export const LONGEST_PAUSE_MS = 30 * 60_000;

interface PauseView {
  readonly nowMs: number;
  isUp(node: NodeId): boolean;
}

export class RelocationPause {
  #machines = new Map<NodeId, string | undefined>();
  #wasSeparating = false;
  #processes = "";
  #changedMs = 0;
  #beganMs: number | undefined;

  /**
   * Whether optional moves are paused. Call this on every planning pass.
   * A pause begins when a node changes its machine, or when a slot's replicas are newly found to share a machine or zone.
   */
  isPaused(state: ClusterState, moves: readonly PlannedMove[], view: PauseView): boolean {
    const { nowMs } = view;
    const members = [...state.nodes.values()].filter(({ node }) => node.state !== "retired");
    const hasMoved = members.some(({ node, machine }) => (this.#machines.get(node.id) ?? machine) !== machine);
    const isSeparating = members.some(({ machine }) => machine) && moves.some((move) => move.isSeparating);
    const isTriggered = hasMoved || (isSeparating && !this.#wasSeparating);
    const processes = members.map(({ node, startId }) => `${startId} ${view.isUp(node.id)}`).join();
    if (isTriggered) this.#beganMs ??= nowMs;
    if (isTriggered || processes !== this.#processes) this.#changedMs = nowMs;
    this.#machines = new Map(members.map(({ node, machine }) => [node.id, machine]));
    this.#wasSeparating = isSeparating;
    this.#processes = processes;
    const quietMs = members.every(({ node }) => view.isUp(node.id)) ? QUIET_MS : QUIET_WITH_NODE_DOWN_MS;
    if (nowMs - this.#changedMs >= quietMs) this.#beganMs = undefined;
    return this.#beganMs !== undefined && nowMs - this.#beganMs < LONGEST_PAUSE_MS;
  }
}
