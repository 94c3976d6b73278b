/**
 * The port by which the parts of a node see the cluster. The manager's agent implements it (member/manager-agent.ts).
 * Invariants: the epoch of `current` never goes back; listeners are called after `current` changed, in order.
 */

import type { Topology } from "./topology.ts";

export interface TopologySource {
  /** Returns the newest known topology, from a manager or from the node's disk. Returns undefined if there is none yet. */
  current(): Topology | undefined;
  /**
   * Whether `current` contains the new terms that a manager assigned after this process started.
   * Until then, no replica may lead in the topology's terms, because a restarted replica must lead in a new term.
   */
  readonly isConfirmed: boolean;
  /** Calls `changed` after each change of `current` or `isConfirmed`. Returns a function that unsubscribes. */
  onChange(changed: () => void): () => void;
}
