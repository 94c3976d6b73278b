/** Whose call is being executed, as far as client-side caching has to know. Only clients that track keys have an origin. */

import type { NodeId } from "../meta/ids.ts";

export type CallOrigin =
  /** A client of a peer, which knows it by the number of its lane. */
  | { readonly peer: NodeId; readonly lane: number }
  /** A client of this node. It numbers its lanes itself, so that it is found by what a leader sends back. */
  | { readonly peer?: undefined; newLaneNumber(): number };
