/** Checks whether the slots of consistent tables have a majority and an elected leader, using the nodes' heartbeats. Pure. */

import { REPLICA_IN_SYNC } from "../../../../node/meta/api/manager-api.ts";
import type { NodeId, TableId } from "../../../../node/meta/ids.ts";
import type { Consensus, Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { MIN_TERM_LEAP, majorityOf, votersOf } from "../../../../node/meta/topology/voters.ts";
import type { ClusterState, Observations } from "../../core/cluster-state.ts";

/**
 * When the manager sets the term of a consistent table's slot, it jumps this far past the highest known term.
 * The new term then also exceeds any term that the nodes have reached in elections and not reported yet.
 */
export const TERM_LEAP = 2 * MIN_TERM_LEAP;

/** Returns the table's consensus phase: `joining`, `on` or `leaving`. Undefined while the table is asynchronous or not placed. */
export function consensusOf({ assignments }: ClusterState, table: TableId): Consensus | undefined {
  return assignments.get(table)?.[0]?.consensus;
}

export function listMarkedTables({ assignments }: ClusterState): [TableId, readonly SlotAssignment[]][] {
  return [...assignments].filter(([, slots]) => slots[0]?.consensus !== undefined);
}

/** Whether the replica's node is alive and the replica is not suspect. A suspect replica may have lost the record of its votes. */
export function isIntact(replica: Replica, observed: Observations): boolean {
  return observed.isAlive(replica.node) && observed.isSuspect?.(replica) !== true;
}

/** Whether the voter can vote now. A voter that was restored from an old volume abstains, unless a user has accepted data loss. */
export function canVote(slot: SlotAssignment, voter: Replica, observed: Observations): boolean {
  return slot.acceptsLoss ? observed.isAlive(voter.node) : isIntact(voter, observed);
}

/** Whether the replica is the leader or an in-sync follower in `slot.term`. It must also be alive and not suspect. */
export function isCurrent(slot: SlotAssignment, replica: Replica, observed: Observations): boolean {
  const position = observed.positionOf(replica.id);
  return isIntact(replica, observed) && position?.state === REPLICA_IN_SYNC && position.term === slot.term;
}

/** Whether the recorded leader is alive, and reports that it is elected. */
export function hasElectedLeader(slot: SlotAssignment, observed: Observations): boolean {
  const leader = slot.replicas[slot.leader];
  if (leader === undefined || !observed.isAlive(leader.node)) return false;
  const position = observed.positionOf(leader.id);
  return position?.elected !== undefined && position.term >= slot.term;
}

export function isMajority(slot: SlotAssignment, counts: (voter: Replica) => boolean): boolean {
  const voters = votersOf(slot);
  return voters.filter(counts).length >= majorityOf(voters.length);
}

/**
 * Whether fewer than a majority of the slot's voters can vote.
 * Always false while the slot has an elected leader, which proves a majority even if the voters' heartbeats are missing.
 */
export function lacksMajority(slot: SlotAssignment, observed: Observations): boolean {
  if (slot.consensus === undefined || hasElectedLeader(slot, observed)) return false;
  return !isMajority(slot, (voter) => canVote(slot, voter, observed));
}

/** Whether the slot can do without the node. It can if the node is not a voter, or if the other in-sync voters form a majority. */
export function canSpare(slot: SlotAssignment, node: NodeId, observed: Observations): boolean {
  if (!votersOf(slot).some((voter) => voter.node === node)) return true;
  const isInSync = (voter: Replica) =>
    isIntact(voter, observed) && observed.positionOf(voter.id)?.state === REPLICA_IN_SYNC;
  return isMajority(slot, (voter) => voter.node !== node && isInSync(voter));
}
