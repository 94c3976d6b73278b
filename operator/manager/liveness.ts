/** Decides which nodes are alive, from their heartbeats and from how long this manager has been leading. */

import type { Clock } from "../../node/base/clock.ts";
import type { NodeId } from "../../node/meta/ids.ts";
import type { ClusterState } from "./core/cluster-state.ts";
import type { HeartbeatBook } from "./heartbeats.ts";

/**
 * A running node finds a new leading manager within this time: one failed call to the old leader,
 * plus the retry delay (node/member/manager-agent.ts).
 */
const SLOWEST_RETRY_MS = 5000;

export class Liveness {
  /** The longest time that can pass without a heartbeat from a running node, including its search for a new leading manager. */
  readonly longestSilenceMs: number;
  readonly #aliveMs: number;
  readonly #heartbeats: HeartbeatBook;
  readonly #clock: Clock;
  #hearsSinceMs = Number.POSITIVE_INFINITY;

  constructor(aliveMs: number, heartbeats: HeartbeatBook, clock: Clock) {
    this.longestSilenceMs = SLOWEST_RETRY_MS + aliveMs;
    this.#aliveMs = aliveMs;
    this.#heartbeats = heartbeats;
    this.#clock = clock;
  }

  /** Marks the time from which this manager accepts heartbeats. */
  begin(): void {
    this.#hearsSinceMs = this.#clock.monotonicMs();
  }

  /** Whether this manager was elected so recently that a running node may not have found it yet. */
  get isEarly(): boolean {
    return this.#clock.monotonicMs() - this.#hearsSinceMs < this.longestSilenceMs;
  }

  isAlive(node: NodeId): boolean {
    const heardMs = this.#heartbeats.of(node)?.lastHeardMs ?? Number.NEGATIVE_INFINITY;
    return this.#clock.monotonicMs() - heardMs < this.#aliveMs;
  }

  /** Like `isAlive`, with a longer timeout. Used before a node is removed permanently. */
  mayBeAlive(node: NodeId): boolean {
    return this.#wasHeardWithin(node, this.longestSilenceMs);
  }

  /**
   * Whether the node has been silent for less than `#aliveMs`, counting only the time since this manager began to lead.
   * It is used instead of the more cautious `mayBeAlive` when retiring the node would lose no data.
   */
  wasHeardLately(node: NodeId): boolean {
    return this.#wasHeardWithin(node, this.#aliveMs);
  }

  /** Members that may be alive and have not reported their state yet. While there are any, the cluster's health is unknown. */
  findUnheard(state: ClusterState | undefined): readonly NodeId[] {
    if (!this.isEarly) return [];
    const members = [...(state?.nodes.values() ?? [])].filter(({ node }) => node.state !== "retired");
    return members.map(({ node }) => node.id).filter((id) => !this.#heartbeats.isComplete(id));
  }

  /** Whether the node has been silent for less than `ms`. Silence before this manager began to lead does not count. */
  #wasHeardWithin(node: NodeId, ms: number): boolean {
    const heardMs = Math.max(this.#heartbeats.of(node)?.lastHeardMs ?? 0, this.#hearsSinceMs);
    return this.#clock.monotonicMs() - heardMs < ms;
  }
}
