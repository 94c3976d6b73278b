/**
 * Changes the marks of one slot's in-sync set (node/meta/topology/in-sync-set.ts). Pure.
 * An unchanged slot keeps its object identity.
 *
 * Invariants
 * 1. If a set has members, the slot's leader is one of them.
 * 2. A leader is never awaited.
 */

import type { ReplicaId } from "../../../../node/meta/ids.ts";
import { hasSetMembers, type SetMark, setMarkOf, withSetMark } from "../../../../node/meta/topology/in-sync-set.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";

/** Gives each replica the mark that `markOf` returns. A replica keeps its mark if that is undefined. */
export function markReplicas(slot: SlotAssignment, markOf: (replica: Replica) => SetMark | undefined): SlotAssignment {
  const replicas = slot.replicas.map((replica) => withSetMark(replica, markOf(replica) ?? setMarkOf(replica)));
  return replicas.every((replica, i) => replica === slot.replicas[i]) ? slot : { ...slot, replicas };
}

export function withoutSet(slot: SlotAssignment): SlotAssignment {
  return markReplicas(slot, () => "out");
}

export function withOnlyMember(slot: SlotAssignment, member: ReplicaId | undefined): SlotAssignment {
  return markReplicas(slot, ({ id }) => (id === member ? "member" : "out"));
}

/** Marks the slot's new leader. If the set has members, the caller must know that the leader has every acknowledged write. */
export function withLeaderMarked(slot: SlotAssignment): SlotAssignment {
  const leader = slot.replicas[slot.leader];
  const mark = hasSetMembers(slot) ? "member" : "out";
  return markReplicas(slot, (replica) => (replica === leader ? mark : undefined));
}

/** Returns the replica without `isLearner`, and with its other marks. */
export function asLearned(replica: Replica): Replica {
  const { isLearner, ...learned } = replica;
  return isLearner ? learned : replica;
}
