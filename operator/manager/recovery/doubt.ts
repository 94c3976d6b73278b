/**
 * A new manager is *in doubt* until it can rule out that its metadata were restored from before a failover.
 * Meanwhile it gives no lease, changes no leader or in-sync set, and sends no topology to a node that has one.
 *
 * Invariants
 * 1. Time never ends the doubt. Only the nodes' reports (core/awaited-nodes.ts), continuity (continuity.ts) or a user do.
 * 2. The doubt returns only when a node's later topology is merged, because that can name other voters and leaders.
 */

import type { Logger } from "../../../node/base/log.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import { type ClusterState, memberIds } from "../core/cluster-state.ts";
import type { HeartbeatBook } from "../heartbeats.ts";
import type { Liveness } from "../liveness.ts";
import { isUnknownEpoch } from "./core/adopt-topology.ts";
import { explainAwaited, type Hearing, hasNodeAhead, listAwaited } from "./core/awaited-nodes.ts";

export interface DoubtDeps {
  readonly logger: Logger;
  readonly heartbeats: HeartbeatBook;
  readonly liveness: Liveness;
  readonly onEnded: () => void;
}

export class Doubt {
  readonly #deps: DoubtDeps;
  #hasEnded = false;
  /** The epoch of the last topology that a node has sent to be merged, or 0. */
  #foundEpoch = 0;

  constructor(deps: DoubtDeps) {
    this.#deps = deps;
  }

  /** Whether the metadata are known to be current. Stricter than `!isOpen`, which also holds while no slot is at stake. */
  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  isOpen(state: ClusterState): boolean {
    return this.listAwaited(state).length > 0;
  }

  listAwaited(state: ClusterState): readonly NodeId[] {
    return this.#hasEnded ? [] : listAwaited(state, this.#hearing);
  }

  /** Ends the doubt if enough nodes have reported. Call this after each report, and before each planning pass. */
  review(state: ClusterState): void {
    if (this.#hasEnded || isUnknownEpoch(state, this.#foundEpoch)) return;
    if (!this.isOpen(state) && !hasNodeAhead(state, this.#hearing)) this.end();
  }

  end(): void {
    this.#hasEnded = true;
    this.#deps.onEnded();
  }

  /** Ends the doubt because a user accepts the loss of what only the awaited nodes have. Returns whether it was open. */
  overrule(state: ClusterState): boolean {
    const nodes = this.listAwaited(state).map((id) => state.nodes.get(id)?.node.name);
    if (nodes.length === 0) return false;
    this.#deps.logger.warn({ nodes }, "a user has told this manager to trust its metadata without hearing these nodes");
    this.end();
    return true;
  }

  /** Starts the doubt again after the merge of a node's topology of `foundEpoch`. Returns the state to commit. */
  renew(merged: ClusterState, foundEpoch: number): ClusterState {
    this.#hasEnded = false;
    this.#foundEpoch = foundEpoch;
    return { ...merged, settings: { ...merged.settings, isMergeInDoubt: true } };
  }

  /** Removes the mark of a merge once the doubt has ended. */
  plan(state: ClusterState): ClusterState {
    const { isMergeInDoubt, ...settings } = state.settings;
    return isMergeInDoubt && this.#hasEnded ? { ...state, settings } : state;
  }

  /** Says which nodes the manager waits for, and how to end the wait. Undefined if it waits for none. */
  explain(state: ClusterState): Finding | undefined {
    const awaited = this.listAwaited(state);
    const running = memberIds(state).filter((node) => this.#deps.liveness.isAlive(node));
    return awaited.length === 0 ? undefined : explainAwaited(state, { awaited, running });
  }

  get #hearing(): Hearing {
    const { heartbeats } = this.#deps;
    return {
      knownEpochOf: (node) => heartbeats.of(node)?.knownEpoch,
      wasRestored: (node) => heartbeats.of(node)?.wasRestored === true,
    };
  }
}
