/**
 * The interface through which the parts of a node get the topology. The manager agent implements it (member/manager-agent.ts).
 * Invariants: the epoch of `current` never decreases. Listeners are called in order, after `current` has changed.
 */

import type { Topology } from "./topology.ts";

export interface TopologySource {
  /** Returns the newest known topology, from a manager or from the node's disk. Returns undefined if there is none yet. */
  current(): Topology | undefined;
  /**
   * Whether a manager has confirmed the topology since this process started, by assigning new terms to the node's leaders.
   * While this is false, no replica may lead in the term that `current` shows,
   * because it may have used that term before the restart.
   */
  readonly isConfirmed: boolean;
  /** Calls `changed` after each change of `current` or `isConfirmed`. Returns a function that unsubscribes. */
  onChange(changed: () => void): () => void;
}
