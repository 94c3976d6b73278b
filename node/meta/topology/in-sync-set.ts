/**
 * The in-sync set of a slot in a synchronous table (docs/decisions/0100-synchronous-tables.md). Pure.
 * A replica is out of the set, awaited, or a member. The leader's replies wait for the awaited followers and for the members.
 *
 * Invariant: every member has every acknowledged write, unless it is suspect (replication/replicas/suspect-replicas.ts).
 */

import type { Replica, SlotAssignment } from "./topology.ts";

/** A replica's place in the set: a number is the `awaitedEpoch` of an awaited replica. */
export type SetMark = "out" | "member" | number;

export function setMarkOf({ isSetMember, awaitedEpoch }: Replica): SetMark {
  return isSetMember ? "member" : (awaitedEpoch ?? "out");
}

export function withSetMark(replica: Replica, mark: SetMark): Replica {
  if (mark === setMarkOf(replica)) return replica;
  const { isSetMember: _member, awaitedEpoch: _epoch, ...out } = replica;
  if (mark === "out") return out;
  return mark === "member" ? { ...out, isSetMember: true } : { ...out, awaitedEpoch: mark };
}

/** Whether the leader waits for the replica: it is awaited or a member. */
export function isMarked(replica: Replica): boolean {
  return setMarkOf(replica) !== "out";
}

/** A slot without members fails over like an asynchronous one. */
export function hasSetMembers({ replicas }: Pick<SlotAssignment, "replicas">): boolean {
  return replicas.some(({ isSetMember }) => isSetMember);
}

/** Returns the mark as it is stored and sent: 0 is out, 1 a member, and 2 + e awaited since the epoch e. */
export function encodeSetMark(replica: Replica): number {
  const mark = setMarkOf(replica);
  return typeof mark === "number" ? 2 + mark : Number(mark === "member");
}

export function decodeSetMark(code: number): SetMark {
  return code >= 2 ? code - 2 : code === 1 ? "member" : "out";
}
