/**
 * Records in the metadata the leaders that the replicas of consistent tables have elected. Pure.
 * Invariants: a slot's recorded term only grows. All slots of a `Together` table are updated in the same epoch.
 */

import type { NodeId } from "../../../../node/meta/ids.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { votersOf } from "../../../../node/meta/topology/voters.ts";
import { type ClusterState, isRetired, type Observations, withEntry } from "../../core/cluster-state.ts";
import { wantsTogether } from "../../core/together.ts";
import { listMarkedTables } from "./majorities.ts";

interface Winner {
  readonly replica: Replica;
  readonly term: number;
}

export function recordElections(before: ClusterState, observed: Observations): ClusterState {
  let state = before;
  const isMember = (node: NodeId) => !isRetired(before, node);
  for (const [table, slots] of listMarkedTables(before)) {
    const winners = slots.map((slot) => findWinner(slot, isMember, observed));
    if (winners.every((winner) => winner === undefined)) continue;
    const leaders = new Set(slots.map((slot, i) => (winners[i]?.replica ?? slot.replicas[slot.leader])?.node));
    if (wantsTogether(before, table) && leaders.size > 1) continue;
    const recorded = slots.map((slot, i) => withWinner(slot, winners[i]));
    state = { ...state, assignments: withEntry(state.assignments, table, recorded) };
  }
  return state;
}

/** Returns the voter that won the slot's latest election, or undefined if the metadata already records that election. */
function findWinner(
  slot: SlotAssignment,
  isMember: (node: NodeId) => boolean,
  observed: Observations,
): Winner | undefined {
  let winner: Winner | undefined;
  const knownTerm = slot.leader < 0 ? slot.term - 1 : slot.term;
  for (const replica of slot.replicas) {
    const position = observed.positionOf(replica.id);
    if (position?.elected === undefined || replica.isLearner || !isMember(replica.node)) continue;
    if (position.term > (winner?.term ?? knownTerm)) winner = { replica, term: position.term };
  }
  return winner;
}

function withWinner(slot: SlotAssignment, winner: Winner | undefined): SlotAssignment {
  if (winner === undefined) return slot;
  const { successor: _successor, acceptsLoss: _acceptsLoss, ...kept } = slot;
  return { ...kept, term: winner.term, leader: slot.replicas.indexOf(winner.replica) };
}

/** Whether any voter, alive or not, has reported that it won an election in `slot.term` or a later term. */
export function hasElected(slot: SlotAssignment, observed: Observations): boolean {
  return votersOf(slot).some(({ id }) => {
    const position = observed.positionOf(id);
    return position?.elected !== undefined && position.term >= slot.term;
  });
}
