/**
 * Delays optional moves while pods are being rescheduled. In a rolling update or a drain of Kubernetes nodes, one pod after the
 * other changes its machine, and data that moved after each step would move several times. In memory: a new leader waits again.
 */

import type { NodeId } from "../../../node/meta/ids.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import type { PlannedMove } from "./core/table-balance.ts";

/** The pause ends when no node has stopped or started for this long. */
export const QUIET_MS = 60_000;
/** The same while a node is down, since attaching its volume to another machine can take minutes. */
export const QUIET_WITH_NODE_DOWN_MS = 5 * 60_000;
/** A node in a crash loop must not keep replicas on one machine for ever. */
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

  /** Called with each plan. A pause begins when a node changes its machine, or when replicas are newly found too close together. */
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
