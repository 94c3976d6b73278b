/**
 * Plans the voter changes of consistent tables, other than moves. Pure.
 * Each consensus group gets the first of these changes that the `VoterGate` allows:
 * 1. Remove a voter whose node is retired.
 * 2. Demote a voter that was restored from an old volume to a learner.
 * 3. Promote a learner.
 *
 * Promotion comes last, because adding a voter while others cannot vote would raise the required majority.
 */

import type { NodeId } from "../../../../node/meta/ids.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { votersOf } from "../../../../node/meta/topology/voters.ts";
import { type ClusterState, isRetired } from "../../core/cluster-state.ts";
import { keepReplicas } from "../../core/placement.ts";
import { findSlots } from "../../core/slot-changes.ts";
import { changeGroups, commonNodes, type Group, type SlotChange } from "../../core/together.ts";
import type { FailoverView } from "../../failover/core/failover.ts";
import { isSuspect } from "../../failover/core/waiting-leaders.ts";
import { isCurrent } from "./majorities.ts";
import type { VoterGate } from "./voter-gate.ts";

export function planVoters(state: ClusterState, gate: VoterGate, view: FailoverView): ClusterState {
  const isUnsteady = (replica: Replica) =>
    replica.isLearner === true || isRetired(state, replica.node) || isSuspect(replica, view);
  const slots = findSlots(state, (slot) => slot.consensus === "on");
  const isWanted = ({ slot }: Group[0]) => slot.replicas.some(isUnsteady);
  if (!slots.some(isWanted)) return state;
  return changeGroups(state, slots, (group) =>
    group.some(isWanted)
      ? listChanges(state, group, view).find((change) =>
          group.every((placed) => gate.allows({ ...placed, slot: change(placed.slot) })),
        )
      : undefined,
  );
}

function listChanges(state: ClusterState, group: Group, view: FailoverView): SlotChange[] {
  const voters = group.flatMap(({ slot }) => votersOf(slot));
  const nodesOf = (isWanted: (voter: Replica) => boolean) => [
    ...new Set(voters.filter(isWanted).map(({ node }) => node)),
  ];
  const promotable = commonNodes(group, ({ slot }) =>
    slot.replicas.filter(
      (one) => one.isLearner && one.id !== slot.move?.from && isCurrent(slot, one, view) && !view.isAbsent(one.node),
    ),
  );
  return [
    ...nodesOf(({ node }) => isRetired(state, node)).map(removing),
    ...nodesOf((voter) => isSuspect(voter, view)).map((node) => withVote(node, false)),
    ...promotable.map((node) => withVote(node, true)),
  ];
}

function removing(node: NodeId): SlotChange {
  return (slot) => keepReplicas(slot, (replica) => replica.node !== node);
}

function withVote(node: NodeId, hasVote: boolean): SlotChange {
  const change = ({ id }: Replica): Replica => (hasVote ? { id, node } : { id, node, isLearner: true });
  return (slot): SlotAssignment => ({
    ...slot,
    replicas: slot.replicas.map((replica) => (replica.node === node ? change(replica) : replica)),
  });
}
