/** The interface through which leases, in-sync sets and hand-overs call the managers. member/leadership-calls.ts implements it. */

import type { HandedSlot, SetChanges } from "../meta/api/leadership-api.ts";
import type { HeartbeatReply } from "../meta/api/manager-api.ts";
import type { WarmingOrder } from "../meta/api/warming-api.ts";
import type { Topology } from "../meta/topology/topology.ts";

export interface ManagerPort {
  /** The newest topology that is on this node's disk. */
  readonly kept: Topology | undefined;
  /** The topology that the node's previous process left on the disk. */
  readonly keptAtStart?: Topology | undefined;
  /** The managers' reply to the latest heartbeat that got one. Each reply is a new object. */
  readonly lastReply?: Pick<HeartbeatReply, "downPeers"> | undefined;
  /** Calls `changed` after each change of `kept`. Returns a function that unsubscribes. */
  onKept(changed: () => void): () => void;
  /** Calls `follow` with the warming orders in each reply to a heartbeat. Returns a function that unsubscribes. */
  onWarmingOrders?(follow: (orders: readonly WarmingOrder[]) => void): () => void;
  /**
   * Asks the leading manager for a lease vote. Resolves with the vote's duration in ms from this call, or 0 if the manager
   * refuses or is unreachable.
   */
  askGrant(epoch: number): Promise<number>;
  /** Reports that this node has stopped leading the slots. Resolves with false if the manager may not have received the report. */
  reportSteppedDown(slots: readonly HandedSlot[]): Promise<boolean>;
  /** Asks the leading manager to change in-sync sets. It never rejects, because only a new topology shows the result. */
  changeSets(changes: SetChanges): Promise<void>;
  /** Sends the next heartbeat to the manager at once, because there is a change to report. */
  heartbeatNow(): void;
}
