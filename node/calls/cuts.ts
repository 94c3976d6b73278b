/** The network cuts that a node has noticed. member/cut-watch.ts implements this interface. */

import type { NodeId } from "../meta/ids.ts";

export interface Cuts {
  /** Whether this node has been unable to serve for ten seconds because it is cut off. Clients should use another node. */
  readonly isIsolated: boolean;
  /** Whether the link to a peer has been cut for as long as a call waits for a leader. */
  isCutFrom(node: NodeId): boolean;
  /**
   * Whether this node has been unable to lead or to learn of a new leader, for as long as a call waits for one.
   * With `isElected`, one reachable peer is enough to prevent that, because a consistent table needs only its own voters.
   */
  isStranded(isElected: boolean): boolean;
}

/** The cuts of a node that has no peers. */
export const NO_CUTS: Cuts = { isIsolated: false, isCutFrom: () => false, isStranded: () => false };
