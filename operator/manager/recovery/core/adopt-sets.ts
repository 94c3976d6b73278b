/**
 * Merges the in-sync set of a slot in restored metadata (`ours`) with that in a node's newer topology (`theirs`). Pure.
 * A set is valid only if the slot's leader has been waiting for its members, so the marks come from the side that it followed.
 */

import type { NodeId } from "../../../../node/meta/ids.ts";
import { hasSetMembers, setMarkOf } from "../../../../node/meta/topology/in-sync-set.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { TERM_LEAP } from "../../consensus/core/majorities.ts";
import { markReplicas } from "../../in-sync/core/set-marks.ts";

export interface SetEvidence {
  /** Whether the replica's node has stored a topology of the restored metadata that is later than `theirs`. */
  readonly hasGoneOn: (replica: Replica) => boolean;
  /** Whether the node still belongs to the cluster. */
  readonly isMember: (node: NodeId) => boolean;
}

type Sides = Record<"ours" | "theirs", SlotAssignment>;

/** Makes the set of `merged` valid. That slot has the replicas and the leader of one of the two sides. */
export function mergeSets(merged: SlotAssignment, sides: Sides, evidence: SetEvidence): SlotAssignment {
  const { ours, theirs } = sides;
  const { hasGoneOn } = evidence;
  const leader = ours.replicas[ours.leader];
  if (leader?.id !== theirs.replicas[theirs.leader]?.id) return chooseLeader(merged, sides, evidence);
  const source = leader !== undefined && hasGoneOn(leader) ? ours : theirs;
  const marks = new Map(source.replicas.map((replica) => [replica.id, setMarkOf(replica)]));
  const marked = markReplicas(merged, ({ id }) => marks.get(id) ?? "out");
  // Without its members, the slot would fail over to any follower.
  return hasSetMembers(source) && !hasSetMembers(marked) ? { ...source, term: merged.term } : marked;
}

/** The leader in `ours` may have been dropped since. As a member, it would lead without fetching the writes that it lacks. */
function chooseLeader(merged: SlotAssignment, { ours, theirs }: Sides, evidence: SetEvidence): SlotAssignment {
  const hasGoneOn = ({ replicas, leader }: SlotAssignment) => replicas[leader] && evidence.hasGoneOn(replicas[leader]);
  const hasMemberLeft = theirs.replicas.some(({ node, isSetMember }) => isSetMember && evidence.isMember(node));
  if (!hasMemberLeft || hasGoneOn(theirs)) return merged;
  const chosen = { ...theirs, term: merged.term };
  return hasGoneOn(ours) ? leapIfStale(chosen, ours) : chosen;
}

/**
 * Leaps the term of the side that is kept, if its leader is outside the other side's set, and so may lack writes of that side.
 * The other side's leader then saves the writes that it must discard (node/shard/replica/lost-tail.ts).
 */
export function leapIfStale(kept: SlotAssignment, other: SlotAssignment): SlotAssignment {
  const leader = kept.replicas[kept.leader];
  const wasMember = other.replicas.some(({ id, isSetMember }) => id === leader?.id && isSetMember);
  return hasSetMembers(kept) && !wasMember ? { ...kept, term: kept.term + TERM_LEAP } : kept;
}
