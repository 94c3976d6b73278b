/**
 * Plans the replacement of an etcd member whose volume is empty: the old member is removed, and added again under a new id.
 * Pure. Each step is decided from the observed state, so a new leading manager continues where the last one stopped.
 * Invariants
 * 1. A member is replaced once per volume, however often that is requested.
 * 2. A member that still answers is never replaced.
 * 3. Nothing is replaced without a quorum of healthy members.
 * 4. A member is added only while all others are healthy, so replacements happen one at a time.
 */

import type { StoreMember } from "../../store/store-members.ts";

/** The identity that an etcd member with an empty volume sends before it starts. */
export interface JoiningMember {
  readonly name: string;
  readonly peerUrl: string;
  /** An id that is generated once for each volume. */
  readonly volumeId: string;
}

/** The stored record of an etcd member's last replacement. */
export interface MemberRecord {
  readonly volumeId: string;
  /** The id of the old member, or "" if there was none to remove. */
  readonly removedId: string;
  /** The id of the new member, or "" until it has been added. */
  readonly addedId: string;
}

export interface MemberObservation {
  readonly joiner: JoiningMember;
  readonly members: readonly (StoreMember & { readonly isHealthy: boolean })[];
  /** The stored record of the latest replacement of the etcd member with this name. Undefined if it was never replaced. */
  readonly record: MemberRecord | undefined;
}

export type MemberStep =
  /** The replacement is refused, and waiting will not help. */
  | { readonly kind: "refuse"; readonly why: string }
  /** The replacement is not safe yet, and should be retried later. */
  | { readonly kind: "wait"; readonly why: string }
  | { readonly kind: "record"; readonly record: MemberRecord }
  | { readonly kind: "remove"; readonly id: string }
  | { readonly kind: "add"; readonly peerUrl: string }
  /** The member may start, and join the existing etcd cluster under `memberId`. */
  | { readonly kind: "start"; readonly memberId: string };

export function nextMemberStep({ joiner, members, record }: MemberObservation): MemberStep {
  const own = members.find(({ peerUrls }) => peerUrls.includes(joiner.peerUrl));
  if (record?.volumeId !== joiner.volumeId) return begin(joiner, members, own);
  if (own === undefined) return addWhereSafe(joiner, members);
  if (own.id === record.removedId) return removeWhereSafe(joiner, members, own);
  if (own.id !== record.addedId) return { kind: "record", record: { ...record, addedId: own.id } };
  if (own.clientUrls.length === 0) return { kind: "start", memberId: own.id };
  return {
    kind: "refuse",
    why: `${joiner.name} has started on this volume before, and its data are gone from it: give it an empty volume`,
  };
}

type Members = MemberObservation["members"];
type Member = Members[number];

function begin(joiner: JoiningMember, members: Members, own: Member | undefined): MemberStep {
  if (own?.isHealthy) {
    return {
      kind: "refuse",
      why: `the member ${joiner.name} answers at ${own.clientUrls.join(", ")}: does an older pod of this name still run?`,
    };
  }
  const lack = lackOfQuorum(joiner, members);
  if (lack) return lack;
  // A member that was added but never started has lost no data, so it need not be removed.
  const isFresh = own !== undefined && own.name === "" && own.clientUrls.length === 0;
  const removedId = own === undefined || isFresh ? "" : own.id;
  return { kind: "record", record: { volumeId: joiner.volumeId, removedId, addedId: isFresh ? own.id : "" } };
}

function removeWhereSafe(joiner: JoiningMember, members: Members, own: Member): MemberStep {
  if (own.isHealthy) {
    return { kind: "refuse", why: `the member ${joiner.name} answers at ${own.clientUrls.join(", ")}` };
  }
  return lackOfQuorum(joiner, members) ?? { kind: "remove", id: own.id };
}

/**
 * Returns the step `add` if all current etcd members are healthy, and otherwise `wait`.
 * The new member can raise the quorum before it has started. With another member down, etcd could then lose its quorum.
 */
function addWhereSafe(joiner: JoiningMember, members: Members): MemberStep {
  const missing = members.find(({ isHealthy }) => !isHealthy);
  if (!missing) return { kind: "add", peerUrl: joiner.peerUrl };
  return { kind: "wait", why: `the member ${nameOf(missing)} has to be healthy before ${joiner.name} is added again` };
}

function lackOfQuorum(joiner: JoiningMember, members: Members): MemberStep | undefined {
  const healthy = members.filter(({ isHealthy }) => isHealthy).length;
  const quorum = Math.floor(members.length / 2) + 1;
  if (healthy >= quorum) return undefined;
  const why = `${healthy} of ${members.length} members are healthy, ${quorum} are needed to exchange ${joiner.name}`;
  return { kind: "wait", why };
}

function nameOf({ name, peerUrls }: StoreMember): string {
  return name === "" ? (peerUrls[0] ?? "") : name;
}
