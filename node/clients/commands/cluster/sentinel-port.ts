/** The part of the port Session for SENTINEL: tables with `clientRouting: Standalone`, described as Sentinel's masters. */

import type { TopologyNode } from "../../../meta/topology/topology.ts";

/** A node as this node sees it. */
export interface Instance {
  readonly node: TopologyNode;
  /** This node has no link to it, or it is stopping or being replaced. */
  readonly isDown: boolean;
}

export interface Master extends Instance {
  /** The table's name. */
  readonly name: string;
  /** The term of the slot that the master was chosen by. */
  readonly term: number;
  /** The other nodes that hold that slot. */
  readonly replicas: readonly Instance[];
}

export interface SentinelView {
  /** Whether the connection could enter any Standalone table. Without one, SENTINEL is an unknown command. */
  readonly isAvailable: boolean;
  /** The masters of the Standalone tables that the connection could enter, by name. */
  masters(): readonly Master[];
  /** Undefined alike for a table that does not exist, is not Standalone, or is closed to the connection. */
  find(name: string): Master | undefined;
  /** All nodes but this one. */
  otherSentinels(): readonly Instance[];
}
