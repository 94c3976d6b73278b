/**
 * Merges the in-sync set of a slot in restored metadata (`ours`) with that in a node's newer topology (`theirs`). Pure.
 * A set is valid only if the slot's leader has been waiting for its members, so the marks come from the side that it followed.
 */

import { hasSetMembers, setMarkOf } from "../../../../node/meta/topology/in-sync-set.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { TERM_LEAP } from "../../consensus/core/majorities.ts";
import { markReplicas } from "../../in-sync/core/set-marks.ts";

/**
 * Sets the marks of `merged`, which has the replicas and the leader of one of the two sides.
 * @param hasGoneOn whether the replica's node has stored a topology of the restored metadata that is later than `theirs`.
 */
export function chooseMarks(
  merged: SlotAssignment,
  { ours, theirs }: Record<"ours" | "theirs", SlotAssignment>,
  hasGoneOn: (replica: Replica) => boolean,
): SlotAssignment {
  const leader = ours.replicas[ours.leader];
  if (leader?.id !== theirs.replicas[theirs.leader]?.id) return merged;
  const source = leader !== undefined && hasGoneOn(leader) ? ours : theirs;
  const marks = new Map(source.replicas.map((replica) => [replica.id, setMarkOf(replica)]));
  const marked = markReplicas(merged, ({ id }) => marks.get(id) ?? "out");
  // Without its members, the slot would fail over to any follower.
  return hasSetMembers(source) && !hasSetMembers(marked) ? { ...source, term: merged.term } : marked;
}

/**
 * Leaps the term of a slot that has failed over since the restore, if `theirs` shows that its new leader had left the set.
 * The former leader then saves the writes that it must discard (node/shard/replica/lost-tail.ts).
 */
export function leapIfStale(ours: SlotAssignment, theirs: SlotAssignment): SlotAssignment {
  const leader = ours.replicas[ours.leader];
  const wasMember = theirs.replicas.some(({ id, isSetMember }) => id === leader?.id && isSetMember);
  return hasSetMembers(ours) && !wasMember ? { ...ours, term: ours.term + TERM_LEAP } : ours;
}
