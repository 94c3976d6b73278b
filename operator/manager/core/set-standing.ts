/** Says which replicas count as copies of a slot that has an in-sync set, for the status, restarts and moves. Pure. */

import { hasSetMembers } from "../../../node/meta/topology/in-sync-set.ts";
import type { Replica, SlotAssignment } from "../../../node/meta/topology/topology.ts";
import type { Observations } from "./cluster-state.ts";
import { isReplicaInSync } from "./plan.ts";

/** Whether the slot's in-sync set decides who may take over. A slot that is being made consistent keeps its marks, but has voters. */
export function usesSet(slot: SlotAssignment): boolean {
  return slot.consensus === undefined && hasSetMembers(slot);
}

/** Whether the slot has an in-sync set of which the replica is not a member. An awaited replica is not a member yet. */
export function isOutsideSet(slot: SlotAssignment, replica: Replica): boolean {
  return !replica.isSetMember && usesSet(slot);
}

/** Whether the replica is in sync, and, if the slot has an in-sync set, is a member of it that is not suspect. */
export function isFullCopy(slot: SlotAssignment, replica: Replica, observed: Observations): boolean {
  if (!isReplicaInSync(replica, observed)) return false;
  return !usesSet(slot) || (replica.isSetMember === true && observed.isSuspect?.(replica) !== true);
}

/** Whether the slot acknowledges writes that only its leader has, although its table wants `replicas` copies. */
export function runsOnOneCopy(slot: SlotAssignment, replicas: number): boolean {
  const isLeaderAlone = slot.replicas.every(({ isSetMember = false }, i) => isSetMember === (i === slot.leader));
  return replicas > 1 && usesSet(slot) && isLeaderAlone;
}
