/** Identifies the client whose call is being executed, for client-side caching. Only clients that track keys have an origin. */

import type { NodeId } from "../meta/ids.ts";

export type CallOrigin =
  /** A client of a peer. The peer identifies the client by its lane number. */
  | { readonly peer: NodeId; readonly lane: number }
  /**
   * A client of this node. The client allocates its own lane numbers, so that a leader's message about a lane can be traced to
   * the client.
   */
  | { readonly peer?: undefined; newLaneNumber(): number };
