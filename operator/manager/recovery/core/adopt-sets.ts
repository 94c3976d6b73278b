/**
 * Merges the in-sync set of a slot in restored metadata (`ours`) with that in a node's newer topology (`theirs`). Pure.
 * A set is valid only if the slot's leader has been waiting for its members, so the marks come from the side that it followed.
 *
 * If both sides may have acknowledged writes:
 * 1. A follower stays a member only if it is one on both sides.
 * 2. A leader that is a member on both sides is preferred, because it lacks no acknowledged write.
 * 3. If the leaders differ and a replica may have to cut acknowledged writes, the term leaps, so that the replica saves them.
 */

import type { NodeId } from "../../../../node/meta/ids.ts";
import { hasSetMembers, setMarkOf } from "../../../../node/meta/topology/in-sync-set.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { TERM_LEAP } from "../../consensus/core/majorities.ts";
import { markReplicas } from "../../in-sync/core/set-marks.ts";

export interface SetEvidence {
  /** Whether the replica's node has stored a topology of the restored metadata that is later than `theirs`. */
  readonly hasGoneOn: (replica: Replica) => boolean;
  /** Whether the node has used such a topology, or this manager cannot rule that out. Defaults to `hasGoneOn`. */
  readonly mayHaveGoneOn?: (replica: Replica) => boolean;
  /** Whether the node still belongs to the cluster. */
  readonly isMember: (node: NodeId) => boolean;
}

type Sides = Record<"ours" | "theirs", SlotAssignment>;

/** Makes the set of `merged` valid. That slot has the replicas and the leader of one of the two sides. */
export function mergeSets(merged: SlotAssignment, sides: Sides, evidence: SetEvidence): SlotAssignment {
  const { ours, theirs } = sides;
  const { hasGoneOn, mayHaveGoneOn = hasGoneOn } = evidence;
  const leader = ours.replicas[ours.leader];
  if (leader?.id !== theirs.replicas[theirs.leader]?.id)
    return chooseLeader(merged, sides, { ...evidence, mayHaveGoneOn });
  const source = leader !== undefined && hasGoneOn(leader) ? ours : theirs;
  const isInDoubt = source === theirs && isLeader(ours, mayHaveGoneOn);
  const valid = isInDoubt ? keepMembers(source, isInBothSets(sides)) : source;
  const marks = new Map(valid.replicas.map((replica) => [replica.id, setMarkOf(replica)]));
  const marked = markReplicas(merged, ({ id }) => marks.get(id) ?? "out");
  // Without its members, the slot would fail over to any follower.
  return hasSetMembers(valid) && !hasSetMembers(marked) ? { ...valid, term: merged.term } : marked;
}

/** The leader in `ours` may have been dropped since. As a member, it would lead without fetching the writes that it lacks. */
function chooseLeader(merged: SlotAssignment, sides: Sides, evidence: Required<SetEvidence>): SlotAssignment {
  const { ours, theirs } = sides;
  const hasMemberLeft = theirs.replicas.some(({ node, isSetMember }) => isSetMember && evidence.isMember(node));
  if (!hasMemberLeft) return merged;
  const formerLeaders = ours.leader < 0 ? ours.replicas : [ours.replicas[ours.leader] as Replica];
  const mayHaveServed = formerLeaders.some(evidence.mayHaveGoneOn) || isLeader(theirs, evidence.hasGoneOn);
  if (!mayHaveServed) return { ...theirs, term: merged.term };
  const isProven = isInBothSets(sides);
  const kept = chooseSide(merged, sides, evidence);
  const hasProvenLeader = isLeader(kept, isProven);
  // The members of both sets have followed `ours`, and may have cut the writes that only the leader of `theirs` is sure to have.
  const marked = keepMembers(kept, kept === theirs && !hasProvenLeader ? () => false : isProven);
  const isLossless = hasProvenLeader && theirs.replicas.every((one) => !one.isSetMember || isProven(one));
  const term = merged.term + (isLossless ? 0 : TERM_LEAP);
  return marked.term === term ? marked : { ...marked, term };
}

/** Chooses the replicas and the leader of a slot whose two leaders may both have acknowledged writes. */
function chooseSide(merged: SlotAssignment, sides: Sides, evidence: Required<SetEvidence>): SlotAssignment {
  const { ours, theirs } = sides;
  const { hasGoneOn, mayHaveGoneOn } = evidence;
  const isProven = isInBothSets(sides);
  const [isOursProven, isTheirsProven] = [isLeader(ours, isProven), isLeader(theirs, isProven)];
  // A leader that has gone on has never stored `theirs`, and may have cut or deleted its replica since.
  const isAbandoned = isLeader(theirs, hasGoneOn) || (isLeader(theirs, mayHaveGoneOn) && isLeader(ours, hasGoneOn));
  if (isAbandoned) return isTheirsProven && !isOursProven ? merged : ours;
  if (isTheirsProven || !isOursProven) return theirs;
  // Keep the replicas of `theirs`, because its leader may have the only synced copy of a write.
  const { term, replicas, move } = theirs;
  const leader = replicas.findIndex(({ id }) => id === ours.replicas[ours.leader]?.id);
  return { term, leader, replicas, ...(move && { move }) };
}

function isLeader({ replicas, leader }: SlotAssignment, test: (replica: Replica) => boolean): boolean {
  return replicas[leader] !== undefined && test(replicas[leader]);
}

function isInBothSets({ ours, theirs }: Sides): (replica: Replica) => boolean {
  return ({ id }) => [ours, theirs].every(({ replicas }) => replicas.some((one) => one.id === id && one.isSetMember));
}

/** Takes all followers out of the set that fail `test`. They join again when they have caught up. */
function keepMembers(slot: SlotAssignment, test: (replica: Replica) => boolean): SlotAssignment {
  const leader = slot.replicas[slot.leader];
  const marked = markReplicas(slot, (one) => (one === leader || test(one) ? undefined : "out"));
  // Without its members, a slot that has no leader would fail over to any follower.
  return hasSetMembers(marked) ? marked : slot;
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
