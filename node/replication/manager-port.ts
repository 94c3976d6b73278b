/** What leases and hand-overs need of the managers. member/leadership-calls.ts implements it. */

import type { HandedSlot } from "../meta/api/leadership-api.ts";
import type { Topology } from "../meta/topology/topology.ts";

export interface ManagerPort {
  /** The newest topology that is on this node's disk. */
  readonly kept: Topology | undefined;
  /** Calls `changed` after each change of `kept`. Returns how to stop that. */
  onKept(changed: () => void): () => void;
  /** For how many ms from this call the leading manager grants a lease; 0 if it refuses or cannot be asked. */
  askGrant(epoch: number): Promise<number>;
  /** Reports that this node has stopped leading the slots. False: the manager may not have heard it. */
  reportSteppedDown(slots: readonly HandedSlot[]): Promise<boolean>;
  /** The next heartbeat has news, and is sent at once. */
  hurry(): void;
}
