/**
 * What is done for a member of the metadata store that says that its volume is empty: the old one is removed and the
 * member added again, under another id. Pure: one step at a time, each decided from what is there, so whoever leads next
 * goes on where the last one stopped.
 * Invariants: a member is exchanged once for each volume, whoever asks how often; never one that answers; never without
 * a quorum of healthy members; one is added only while all others are healthy, so members are exchanged one after another.
 */

import type { StoreMember } from "../../store/store-members.ts";

/** What a member says of itself before it starts. */
export interface JoiningMember {
  readonly name: string;
  readonly peerUrl: string;
  /** Made with the volume: another volume has another. */
  readonly volumeId: string;
}

/** What the metadata keep of the last exchange of a member. */
export interface MemberRecord {
  readonly volumeId: string;
  /** "": there was none to remove. */
  readonly removedId: string;
  /** "" until it was added. */
  readonly addedId: string;
}

export interface MemberObservation {
  readonly joiner: JoiningMember;
  readonly members: readonly (StoreMember & { readonly isHealthy: boolean })[];
  /** The record of the joiner's name. */
  readonly record: MemberRecord | undefined;
}

export type MemberStep =
  /** Nothing is done, and nothing will be. */
  | { readonly kind: "refuse"; readonly why: string }
  /** Nothing is done now. */
  | { readonly kind: "wait"; readonly why: string }
  | { readonly kind: "record"; readonly record: MemberRecord }
  | { readonly kind: "remove"; readonly id: string }
  | { readonly kind: "add"; readonly peerUrl: string }
  /** It may start, as this member of the store that is there. */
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
  // One that never started has nothing to lose.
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

/** A member more raises the quorum: none of the others may be missing then. */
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
