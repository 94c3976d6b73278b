/**
 * Decides when slots leave a node whose disk is stalled or slow (docs/decisions/0021-who-leads.md#stalled-and-slow-disks). Pure.
 * Slots leave one node at a time. If several disks are bad, the cause is probably the load or the storage system, and it would
 * follow the slots.
 */

import type { NodeId } from "../../../../node/meta/ids.ts";
import { type ClusterState, memberIds } from "../../core/cluster-state.ts";
import { type PlacedSlot, slotsLedBy } from "../../core/slot-changes.ts";
import { BUSY_LIMIT_MS } from "./blocked-thread.ts";
import type { FailoverView, Replacement } from "./failover.ts";

export interface Stalls {
  /** The nodes whose liveness probe shows that a disk call blocks their thread. */
  readonly blocked: readonly NodeId[];
  /** The nodes that this manager has failed over for a stall within DISK_RECOVERY_MS. */
  readonly replaced: readonly NodeId[];
}

/**
 * Returns the failovers that may begin early, because the node's disk is stalled.
 * A hand-over would not do, even if the node's thread runs, because the leader must first write the topology to its disk.
 */
export function replaceStalled(state: ClusterState, stalls: Stalls, view: FailoverView): Replacement[] {
  return listStalledLeaders(state, stalls, view).map((node) => ({ node, isStalled: true }));
}

/** Returns the slots to hand over: those of the only node with a slow disk, and the consistent slots of stalled nodes that run. */
export function listSlotsOnSlowDisks(state: ClusterState, stalls: Stalls, view: FailoverView): PlacedSlot[] {
  const slow = memberIds(state).filter((node) => view.diskSpeedOf?.(node)?.isSlow);
  const leaders = new Set([...listStalledLeaders(state, stalls, view), ...(slow.length === 1 ? slow : [])]);
  return [...leaders]
    .filter((leader) => view.isAlive(leader))
    .flatMap((leader) => {
      const isStalled = view.diskSpeedOf?.(leader)?.stalledMs !== undefined;
      return slotsLedBy(state, leader).filter(({ slot }) => !isStalled || slot.consensus !== undefined);
    });
}

/**
 * Returns the node whose disk is stalled, unless another node's disk is stalled too, is slow, or has recently cost it its slots.
 * After BUSY_LIMIT_MS, every stalled leader is returned, because a blocked thread would also count as hung by then.
 * Some of them may keep slots that nobody can take, so none may wait for another.
 */
function listStalledLeaders(state: ClusterState, { blocked, replaced }: Stalls, view: FailoverView): NodeId[] {
  const members = memberIds(state);
  const detectionMs = state.settings.leases?.detectionMs ?? 0;
  const isStalled = (node: NodeId) =>
    blocked.includes(node) || (view.diskSpeedOf?.(node)?.stalledMs ?? 0) > detectionMs;
  const wasRelieved = (node: NodeId) => {
    const { isSlow = false, stallCount = 0 } = view.diskSpeedOf?.(node) ?? {};
    // The last condition covers the failovers of an earlier manager, and elections.
    return isSlow || replaced.includes(node) || (stallCount > 0 && slotsLedBy(state, node).length === 0);
  };
  const isHung = (node: NodeId) => isStalled(node) && (view.diskSpeedOf?.(node)?.stalledMs ?? 0) >= BUSY_LIMIT_MS;
  const hung = members.filter((node) => isHung(node) && slotsLedBy(state, node).length > 0);
  if (hung.length > 0) return hung;
  const stalled = members.find(isStalled);
  if (stalled === undefined) return [];
  return members.some((node) => node !== stalled && (isStalled(node) || wasRelieved(node))) ? [] : [stalled];
}
