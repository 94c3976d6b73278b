/**
 * The part of the Session interface for SENTINEL.
 * It presents each table with `clientRouting: Standalone` as a master that Sentinel monitors.
 */

import type { TopologyNode } from "../../../meta/topology/topology.ts";

/** A node in a SENTINEL reply, with its health as seen from the local node. */
export interface Instance {
  readonly node: TopologyNode;
  /** Whether `node` has no link to the local node, is stopping, or is being replaced. */
  readonly isDown: boolean;
}

export interface Master extends Instance {
  /** The table's name. */
  readonly name: string;
  /** The term of the slot whose leader is reported as the master. */
  readonly term: number;
  /** The other replicas of the slot whose leader is reported as the master. */
  readonly replicas: readonly Instance[];
}

export interface SentinelView {
  /** Whether the connection has access to at least one `Standalone` table. If not, SENTINEL is treated as an unknown command. */
  readonly isAvailable: boolean;
  /** The masters of the Standalone tables that the connection could enter, by name. */
  masters(): readonly Master[];
  /**
   * Returns the named table's master. Returns undefined if the table does not exist, is not Standalone,
   * or is closed to the connection.
   */
  find(name: string): Master | undefined;
  /** All nodes but this one. */
  otherSentinels(): readonly Instance[];
}
