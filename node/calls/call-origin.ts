/** Identifies the client whose call is being executed, for client-side caching. Only clients that track keys have an origin. */

import type { NodeId } from "../meta/ids.ts";

export type CallOrigin =
  /** A client of a peer. The peer identifies the client by its lane number. */
  | { readonly peer: NodeId; readonly lane: number }
  /**
   * A client of this node. Leaders know it only by the lane numbers on its forwarded calls.
   * It allocates those numbers itself, so that a leader's invalidation message for a lane can be mapped back to the client.
   */
  | { readonly peer?: undefined; newLaneNumber(): number };
