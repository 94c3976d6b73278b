/**
 * An electorate is the set of a consensus group's voters in one topology. A group is one slot, or all slots of a `Together`
 * table. The manager changes one voter at a time, so any majority of one electorate overlaps any majority of the next. Pure.
 */

import { crc32 } from "../../../base/bytes/crc32.ts";
import type { NodeId, ReplicaId, TableId } from "../../../meta/ids.ts";
import type { Consensus, SlotAssignment, Topology } from "../../../meta/topology/topology.ts";
import { majorityOf, votersOf } from "../../../meta/topology/voters.ts";

/** Identifies a consensus group by its table and its first slot. */
export interface GroupName {
  readonly table: TableId;
  readonly slot: number;
}

export interface Voter {
  readonly node: NodeId;
  /** The ids of the node's replicas, one for each slot of the group, in slot order. */
  readonly replicas: readonly ReplicaId[];
}

export interface Electorate {
  readonly epoch: number;
  readonly mark: Consensus;
  /** The voters in the order in which they campaign. The leader that the topology records is first. */
  readonly voters: readonly Voter[];
  readonly majority: number;
  /** A checksum of the voters and `mark`, for comparing the electorates of two topologies. */
  readonly fingerprint: number;
  /** The term that the manager has recorded. An election must use a higher term. */
  readonly term: number;
  readonly leader: NodeId | undefined;
  /**
   * The table's `minInSyncReplicas` while it switches from asynchronous to consistent.
   * Every write that was acknowledged before the switch is on that many followers.
   * It is 0 at other times, and if an administrator has accepted data loss.
   */
  readonly minInSync: number;
  /** The nodes of the in-sync set's members, while a synchronous table becomes consistent. Empty at other times. */
  readonly setMembers: readonly NodeId[];
}

export function groupOf({ tables }: Topology, { table, slot }: GroupName): GroupName {
  return { table, slot: tables.get(table)?.leaders === "Together" ? 0 : slot };
}

/** Returns the group's voters and election settings in `topology`, or undefined if the topology has no such consensus group. */
export function findElectorate(topology: Topology | undefined, name: GroupName): Electorate | undefined {
  const all = topology?.assignments.get(name.table) ?? [];
  const first = all[name.slot];
  if (topology === undefined || first?.consensus === undefined) return undefined;
  if (groupOf(topology, name).slot !== name.slot) return undefined;
  const table = topology.tables.get(name.table);
  const slots = table?.leaders === "Together" ? all : [first];
  const leader = first.replicas[first.leader]?.node;
  const voters = votersOf(first).map(({ node }) => ({ node, replicas: slots.map((slot) => voterOn(slot, node)) }));
  const text = Buffer.from(`${first.consensus} ${voters.flatMap(({ replicas }) => replicas).toSorted()}`);
  const keepsPromise = first.consensus === "joining" && !first.acceptsLoss;
  const members = keepsPromise
    ? slots.flatMap(({ replicas }) => replicas.filter(({ isSetMember }) => isSetMember))
    : [];
  return {
    epoch: topology.epoch,
    mark: first.consensus,
    voters: voters.toSorted((a, b) => Number(b.node === leader) - Number(a.node === leader)),
    majority: majorityOf(voters.length),
    fingerprint: crc32(text, 0, text.length),
    term: slots.reduce((highest, { term }) => Math.max(highest, term), 0),
    leader,
    minInSync: keepsPromise ? (table?.minInSyncReplicas ?? 0) : 0,
    setMembers: [...new Set(members.map(({ node }) => node))],
  };
}

/**
 * Whether the group's electorate is the same in both topologies, apart from the epoch.
 * Objects are compared by identity, so an equal copy counts as a change.
 */
export function isUnchanged(before: Topology, now: Topology, { table, slot }: GroupName): boolean {
  const record = now.tables.get(table);
  if (record !== before.tables.get(table)) return false;
  const [slotsBefore, slots] = [before.assignments.get(table), now.assignments.get(table)];
  return record?.leaders === "Together" ? slots === slotsBefore : slots?.[slot] === slotsBefore?.[slot];
}

/** Whether the logs have exactly the voter's replica ids. A node whose data was wiped has different ids. */
export function hasReplicas(voter: Voter, logs: readonly { readonly replica: number }[]): boolean {
  return logs.length === voter.replicas.length && logs.every(({ replica }, i) => replica === voter.replicas[i]);
}

/** Returns the id of the node's voting replica in the slot. Returns 0, which is not a valid id, if the node does not vote there. */
function voterOn({ replicas }: SlotAssignment, node: NodeId): ReplicaId {
  return replicas.find((one) => one.node === node && !one.isLearner)?.id ?? (0 as ReplicaId);
}
