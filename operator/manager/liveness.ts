/** Which nodes the leading manager takes to be alive, from their heartbeats and from the time that it has been listening. */

import type { Clock } from "../../node/base/clock.ts";
import type { NodeId } from "../../node/meta/ids.ts";
import type { ClusterState } from "./core/cluster-state.ts";
import type { HeartbeatBook } from "./heartbeats.ts";

/** A running node finds a new leader within this time: one call to a manager that is gone, and a wait (node/member/manager-agent.ts). */
const SLOWEST_RETRY_MS = 5000;

export class Liveness {
  /** The longest time for which a running node may stay silent. */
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

  /** The manager answers nodes from now on. */
  begin(): void {
    this.#hearsSinceMs = this.#clock.monotonicMs();
  }

  /** Whether a running node may not have found this manager yet. */
  get isEarly(): boolean {
    return this.#clock.monotonicMs() - this.#hearsSinceMs < this.longestSilenceMs;
  }

  isAlive(node: NodeId): boolean {
    const heardMs = this.#heartbeats.of(node)?.lastHeardMs ?? Number.NEGATIVE_INFINITY;
    return this.#clock.monotonicMs() - heardMs < this.#aliveMs;
  }

  /** A node that counts as dead here is removed for good, so this waits longer than `isAlive`. */
  mayBeAlive(node: NodeId): boolean {
    return this.#wasHeardWithin(node, this.longestSilenceMs);
  }

  /** For a node that holds nothing that could be lost. */
  wasHeardLately(node: NodeId): boolean {
    return this.#wasHeardWithin(node, this.#aliveMs);
  }

  /** Members that may be alive and have not reported their state yet. While there are any, the cluster's health is unknown. */
  findUnheard(state: ClusterState | undefined): readonly NodeId[] {
    if (!this.isEarly) return [];
    const members = [...(state?.nodes.values() ?? [])].filter(({ node }) => node.state !== "retired");
    return members.map(({ node }) => node.id).filter((id) => !this.#heartbeats.isComplete(id));
  }

  /** Silence before this manager began to listen does not count. */
  #wasHeardWithin(node: NodeId, ms: number): boolean {
    const heardMs = Math.max(this.#heartbeats.of(node)?.lastHeardMs ?? 0, this.#hearsSinceMs);
    return this.#clock.monotonicMs() - heardMs < ms;
  }
}
