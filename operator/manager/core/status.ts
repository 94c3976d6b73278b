/**
 * Computes the facts for status replies: counts of slots and nodes, which nodes lag behind the topology, and whether a node is
 * safe to restart. Pure.
 */

import type { RestartSafetyReply, SlotCounts, StatusReply } from "../../../node/meta/api/manager-api.ts";
import type { NodeId, ReplicaId } from "../../../node/meta/ids.ts";
import { listDynamic } from "../../../node/meta/tables/table-users.ts";
import { leavingOf, uncountedOf } from "../../../node/meta/topology/slot-moves.ts";
import type { Consistency, Replica, SlotAssignment } from "../../../node/meta/topology/topology.ts";
import { votersOf } from "../../../node/meta/topology/voters.ts";
import type { TableFacts } from "../../diagnosis/facts.ts";
import { canSpare, consensusOf, hasElectedLeader, isIntact, lacksMajority } from "../consensus/core/majorities.ts";
import { isLost } from "../failover/core/lost-slots.ts";
import { describeMode } from "../in-sync/core/table-mode.ts";
import { type ClusterState, isAwaitingSource, type Observations, type TableRecord } from "./cluster-state.ts";
import { isReplicaInSync } from "./plan.ts";
import { isFullCopy, runsOnOneCopy, usesSet } from "./set-standing.ts";
import { isInPlacement } from "./table-nodes.ts";
import { areTogether } from "./together.ts";

/** The most blockers that one reply lists. `blockerCount` still counts all of them. */
const MAX_BLOCKERS = 100;

/**
 * Counts a table's slots by health. A leader counts as healthy once its node has reported that it leads in the slot's term.
 * A follower counts as healthy while it is in sync, and in a synchronous table only as a member of the in-sync set.
 */
export function countSlots(state: ClusterState, record: TableRecord, observed: Observations): SlotCounts {
  const slots = state.assignments.get(record.table.id);
  const counts: SlotCounts = { total: record.table.slots, withLeader: 0, underReplicated: 0, lost: 0 };
  if (isAwaitingSource(record)) return { ...counts, total: 0 };
  if (slots === undefined) return { ...counts, underReplicated: record.table.slots };
  for (const slot of slots) {
    if (isLed(slot, observed)) counts.withLeader++;
    if (isLost(state, slot, observed)) counts.lost++;
    if (slot.move !== undefined) counts.migrating = (counts.migrating ?? 0) + 1;
    if (slot.consensus !== undefined) {
      const voters = votersOf(slot).filter((voter) => isIntact(voter, observed) && isReplicaInSync(voter, observed));
      if (voters.length < record.table.replicas) counts.underReplicated++;
      if (lacksMajority(slot, observed)) counts.withoutMajority = (counts.withoutMajority ?? 0) + 1;
      continue;
    }
    const inSync = slot.replicas.filter((replica, i) => i === slot.leader || isFullCopy(slot, replica, observed));
    const awaitsSet = record.table.synchrony !== undefined && !usesSet(slot);
    if (inSync.length < record.table.replicas || awaitsSet) counts.underReplicated++;
    if (runsOnOneCopy(slot, record.table.replicas) && isLed(slot, observed))
      counts.onOneCopy = (counts.onOneCopy ?? 0) + 1;
    const counted = slot.move ? inSync.filter(({ id }) => id !== departingOf(slot)) : inSync;
    if (Math.max(1, counted.length) <= (record.table.minInSyncReplicas ?? 0) && isLed(slot, observed))
      counts.refusingWrites = (counts.refusingWrites ?? 0) + 1;
  }
  return counts;
}

/**
 * Counts the served slots that run on one copy, by the name of the node with their first follower.
 * The empty name counts the slots that have no follower, and is always present.
 */
export function countOneCopyByFollower(state: ClusterState, observed: Observations): ReadonlyMap<string, number> {
  const counts = new Map([["", 0]]);
  for (const [id, slots] of state.assignments) {
    const replicas = state.tables.get(id)?.table.replicas ?? 1;
    for (const slot of slots) {
      if (!runsOnOneCopy(slot, replicas) || !isLed(slot, observed)) continue;
      const follower = slot.replicas.find((_, i) => i !== slot.leader);
      const name = (follower && state.nodes.get(follower.node)?.node.name) ?? "";
      counts.set(name, (counts.get(name) ?? 0) + 1);
    }
  }
  return counts;
}

/** The replica that must not be relied on, because a move may drop it at any moment. */
function departingOf(slot: SlotAssignment): ReplicaId | undefined {
  return usesSet(slot) ? leavingOf(slot) : uncountedOf(slot);
}

/** Whether the replica is in sync in the slot's current term. */
export function isInSyncNow(slot: SlotAssignment, replica: Replica, observed: Observations): boolean {
  return isReplicaInSync(replica, observed) && observed.positionOf(replica.id)?.term === slot.term;
}

export function isLed(slot: SlotAssignment, observed: Observations): boolean {
  if (slot.consensus !== undefined) return hasElectedLeader(slot, observed);
  const leader = slot.replicas[slot.leader];
  if (leader === undefined || !isReplicaInSync(leader, observed)) return false;
  return (observed.positionOf(leader.id)?.term ?? 0) >= slot.term;
}

/**
 * The desired number of nodes, and the number of live members.
 * If no size is declared, the desired number is the number of members.
 */
export function countNodes(
  state: ClusterState,
  observed: Observations,
): { readonly desired: number; readonly alive: number } {
  const members = [...state.nodes.values()].filter(({ node }) => node.state !== "retired");
  return {
    desired: state.settings.desired?.spec.nodes ?? members.length,
    alive: members.filter(({ node }) => observed.isAlive(node.id)).length,
  };
}

/** Whether all members serve, and every slot has its leader and all its replicas in sync. */
export function isWhole(state: ClusterState, observed: Observations, isReady: (node: NodeId) => boolean): boolean {
  const members = [...state.nodes.values()].filter(({ node }) => node.state !== "retired");
  if (!members.every(({ node }) => observed.isAlive(node.id) && isReady(node.id))) return false;
  return [...state.tables.values()].every((record) => {
    const { total, withLeader, underReplicated } = countSlots(state, record, observed);
    return withLeader === total && underReplicated === 0;
  });
}

/** How many slots a node leads, and whether it serves all of them. */
export function judgeLeading(
  state: ClusterState,
  node: NodeId,
  observed: Observations,
): { readonly slots: number; readonly isServing: boolean } {
  let slots = 0;
  let isServing = true;
  for (const assignments of state.assignments.values()) {
    for (const slot of assignments) {
      if (slot.replicas[slot.leader]?.node !== node) continue;
      slots++;
      isServing &&= isLed(slot, observed);
    }
  }
  return { slots, isServing };
}

/** Returns the topology epoch that a node last reported, or 0 if it has not reported yet. */
export type KnownEpochs = (node: NodeId) => number;

/** The sorted names of the members whose topology is older than `epoch`. */
function membersBehind(state: ClusterState, knownEpochOf: KnownEpochs, epoch = 0): string[] {
  return [...state.nodes.values()]
    .filter(({ node }) => node.state !== "retired" && knownEpochOf(node.id) < epoch)
    .map(({ node }) => node.name)
    .toSorted();
}

/** The members that have not applied the latest node configuration, and those that have not applied the latest credentials. */
export function listBehind(state: ClusterState, knownEpochOf: KnownEpochs): NonNullable<StatusReply["behind"]> {
  const { configEpoch, credentialsEpoch = 0 } = state.settings;
  const ofTables = [...state.tables.values()].map((record) => record.credentialsEpoch ?? 0);
  return {
    config: membersBehind(state, knownEpochOf, configEpoch),
    credentials: membersBehind(state, knownEpochOf, Math.max(credentialsEpoch, ...ofTables)),
  };
}

export interface TableLoad {
  readonly keys: number;
  readonly bytes: number;
  /** Set if the leaders of some slots do not report, so that the table may be larger. */
  readonly isPartial?: true;
}

export function describeTable(
  state: ClusterState,
  record: TableRecord,
  input: {
    readonly observed: Observations;
    readonly knownEpochOf: KnownEpochs;
    readonly load: TableLoad;
  },
): TableFacts {
  const slots = countSlots(state, record, input.observed);
  const presentConsistency = findFormerMode(state, record);
  const modes = describeMode(state, record);
  const dynamicUsers = listDynamic(record.table.users).map(({ name }) => name);
  return {
    id: record.table.id,
    name: record.table.name,
    owner: record.owner,
    generation: record.generation,
    spec: record.spec,
    behind: membersBehind(state, input.knownEpochOf, record.credentialsEpoch),
    replicas: record.table.replicas,
    slots,
    keys: input.load.keys,
    bytes: input.load.bytes,
    ...(input.load.isPartial && { isCountPartial: true }),
    isReady:
      slots.withLeader === slots.total &&
      slots.underReplicated === 0 &&
      presentConsistency === undefined &&
      !modes.nextMode,
    ...modes,
    ...(presentConsistency && { presentConsistency }),
    ...(record.table.leaders === "Together" && {
      isTogether: areTogether(state.assignments.get(record.table.id) ?? []),
    }),
    ...(record.spec.placement && { misplaced: countMisplaced(state, record) }),
    ...(dynamicUsers.length > 0 && { dynamicUsers }),
  };
}

/** The consistency mode that a placed table is changing from. Undefined once the table has the mode in its spec. */
function findFormerMode(state: ClusterState, { table }: TableRecord): Consistency | undefined {
  if (!state.assignments.has(table.id)) return undefined;
  const consensus = consensusOf(state, table.id);
  if (table.consistency === "Asynchronous") return consensus === undefined ? undefined : "Consistent";
  return consensus === undefined || consensus === "joining" ? "Asynchronous" : undefined;
}

function countMisplaced(state: ClusterState, record: TableRecord): number | undefined {
  const outside = new Set([...state.nodes].filter(([, { node }]) => !isInPlacement(record, node)).map(([id]) => id));
  const slots = state.assignments.get(record.table.id);
  return slots?.flatMap(({ replicas }) => replicas.filter(({ node }) => outside.has(node))).length;
}

/** Whether a node may be restarted: every slot that it holds would still take writes. */
export function judgeRestart(state: ClusterState, node: NodeId, observed: Observations): RestartSafetyReply {
  const blockers: RestartSafetyReply["blockers"] = [];
  let blockerCount = 0;
  for (const [id, slots] of state.assignments) {
    const table = state.tables.get(id)?.table.name ?? String(id);
    const minInSync = state.tables.get(id)?.table.minInSyncReplicas ?? 0;
    for (const [slot, assignment] of slots.entries()) {
      const reason = restartBlocker(assignment, { node, minInSync }, observed);
      if (reason === undefined) continue;
      blockerCount++;
      if (blockers.length < MAX_BLOCKERS) blockers.push({ table, slot, reason });
    }
  }
  return { isSafe: blockerCount === 0, blockers, blockerCount };
}

function restartBlocker(
  slot: SlotAssignment,
  { node, minInSync }: { readonly node: NodeId; readonly minInSync: number },
  observed: Observations,
): string | undefined {
  if (!slot.replicas.some((replica) => replica.node === node)) return undefined;
  const others = slot.replicas.filter((replica) => replica.node !== node);
  if (others.length === 0) return "its only replica is on this node";
  if (slot.consensus !== undefined) {
    if (!canSpare(slot, node, observed)) return "no majority of its voters would be left in sync";
    return slot.consensus === "on" ? undefined : "its table is changing its consistency";
  }
  const inSync = others.filter((replica) => isFullCopy(slot, replica, observed));
  const counted = inSync.filter(({ id }) => id !== departingOf(slot));
  if (minInSync > 0 && counted.length <= minInSync) return "fewer followers than minInSyncReplicas would be left";
  const leader = slot.replicas[slot.leader];
  // Restarting a follower is safe once the slot's leader serves. Before that, the leader may be fetching entries from this node.
  // If this node went down then, the leader would start to serve without those entries.
  if (leader?.node !== node && isLed(slot, observed)) return undefined;
  const successors = usesSet(slot) ? counted : inSync;
  return successors.length > 0 ? undefined : "no other replica is alive and in sync";
}
