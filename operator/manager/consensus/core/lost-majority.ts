/**
 * Replaces the lost majority of a consistent table's slots, at a user's request. Pure.
 * The manager never does this automatically: the survivors may lack acknowledged writes,
 * and the missing voters may still be running.
 */

import { REPLICA_COPYING } from "../../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { votersOf } from "../../../../node/meta/topology/voters.ts";
import { type ClusterState, isRetired, type Observations } from "../../core/cluster-state.ts";
import { highestTerm } from "../../core/plan.ts";
import type { PlacedSlot } from "../../core/slot-changes.ts";
import { changeGroups, commonNodes, type Group, replicaOn } from "../../core/together.ts";
import { hasElected } from "./elected.ts";
import { canVote, isIntact, lacksMajority, TERM_LEAP } from "./majorities.ts";

/**
 * Whether the slot's first election is blocked by its former leader.
 * When a table is switched to consistent, that election needs the former leader's vote.
 * The former leader cannot vote if it is down, or was restored from an old volume.
 */
export function awaitsFormerLeader(slot: SlotAssignment, observed: Observations): boolean {
  const leader = slot.replicas[slot.leader];
  if (slot.consensus !== "joining" || leader === undefined || hasElected(slot, observed)) return false;
  return !canVote(slot, leader, observed);
}

export function cannotElect(slot: SlotAssignment, observed: Observations): boolean {
  return lacksMajority(slot, observed) || awaitsFormerLeader(slot, observed);
}

/**
 * Gives a new majority to each slot that cannot elect a leader, by making its surviving replicas the only voters.
 * Replicas on retired nodes are removed, and the rest become learners.
 * @param request.slots must include either all slots of a `Together` table or none.
 * @param request.to the node that should lead. A slot that has no surviving replica on this node is left unchanged.
 */
export function replaceMajorities(
  state: ClusterState,
  request: { readonly slots: readonly PlacedSlot[]; readonly to?: NodeId | undefined },
  observed: Observations,
): ClusterState {
  return changeGroups(state, request.slots, (group) => {
    if (!group.some(({ slot }) => cannotElect(slot, observed))) return undefined;
    const survivors = listSurvivors(group, observed);
    const first = request.to ?? survivors[0];
    if (first === undefined || !survivors.includes(first)) return undefined;
    const term = leapTerm(group, observed);
    return ({ replicas: before, consensus }) => {
      const replicas = before
        .filter(({ node }) => !isRetired(state, node))
        .map(({ id, node }): Replica => (survivors.includes(node) ? { id, node } : { id, node, isLearner: true }));
      const leader = replicas.findIndex(({ node }) => node === first);
      return { term, leader, replicas, acceptsLoss: true, ...(consensus && { consensus }) };
    };
  });
}

export function leapTerm(slots: readonly PlacedSlot[], observed: Observations): number {
  return slots.reduce((most, { slot }) => Math.max(most, slot.term, highestTerm(slot, observed)), 0) + TERM_LEAP;
}

/**
 * Returns the nodes from which a consensus group that lost its majority can continue, longest log first.
 * These are the live nodes whose voters still have their data (`isIntact`).
 * If there are none, it returns just the live node with the longest log, even if that replica is a learner or from an old volume.
 */
function listSurvivors(group: Group, observed: Observations): NodeId[] {
  const isHeard = ({ id, node }: Replica) =>
    observed.isAlive(node) && (observed.positionOf(id)?.state ?? REPLICA_COPYING) !== REPLICA_COPYING;
  // Compare the logs by index only. The reported term says nothing about a log's contents here: it is the highest term of any
  // election that the replica took part in, and not the term of its last entry.
  const indexOf = (node: NodeId) =>
    group
      .flatMap(({ slot }) => replicaOn(slot, node) ?? [])
      .reduce((sum, { id }) => sum + (observed.positionOf(id)?.index ?? 0), 0);
  const rank = (fitting: (slot: SlotAssignment) => readonly Replica[]) =>
    commonNodes(group, ({ slot }) => fitting(slot).filter(isHeard)).sort((a, b) => indexOf(b) - indexOf(a));
  const intact = rank((slot) => votersOf(slot).filter((voter) => isIntact(voter, observed)));
  return intact.length > 0 ? intact : rank(({ replicas }) => replicas).slice(0, 1);
}
