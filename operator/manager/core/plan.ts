/**
 * Plans the placement and repair of tables from the observed and the desired state. Pure: the executor commits the result.
 * Each planning function returns a new state, or the same object if there is nothing to do.
 * Planning again after a crash or a lost reply therefore continues where it stopped.
 */

import { present } from "../../../node/base/assert.ts";
import { countOf } from "../../../node/base/text/count-of.ts";
import { REPLICA_COPYING, REPLICA_IN_SYNC, type TableMode } from "../../../node/meta/api/manager-api.ts";
import type { NodeId, TableId } from "../../../node/meta/ids.ts";
import { MAX_REPLICAS } from "../../../node/meta/topology/assignment-codec.ts";
import { hasSetMembers } from "../../../node/meta/topology/in-sync-set.ts";
import type { Replica, SlotAssignment } from "../../../node/meta/topology/topology.ts";
import { DEFAULT_CONSISTENT_REPLICAS } from "../../api/v1alpha1/table/consistency.ts";
import { consensusOf } from "../consensus/core/majorities.ts";
import { listCompleteMembers } from "../in-sync/core/promotion.ts";
import { markReplicas } from "../in-sync/core/set-marks.ts";
import { resetSynchrony, wantedModeOf } from "../in-sync/core/table-mode.ts";
import { isBeingReplaced } from "../replacement/core/replacement-marks.ts";
import {
  type ClusterState,
  isAwaitingSource,
  isRetired,
  type Observations,
  type ObservedPosition,
  type TableRecord,
  unfitnessOf,
  usableNodes,
} from "./cluster-state.ts";
import { locate } from "./locations.ts";
import { NodeLoads, placeTable, ReplicaIdSource, repairTable } from "./placement.ts";
import { type DiskView, RoomLedger } from "./room-ledger.ts";
import { chooseHome, isAllowed } from "./table-nodes.ts";

export interface SuccessorView extends Observations {
  /** Lists the replicas of a slot with set members that have every acknowledged write. The default considers only the members. */
  readonly listComplete?: (slot: SlotAssignment) => readonly Replica[];
}

export interface PlanContext extends SuccessorView {
  /** Milliseconds since 1970. */
  readonly nowMs: number;
  /** Whether the retired node certainly holds no lease any more (leases.ts). */
  readonly isFenced: (node: NodeId) => boolean;
  /**
   * Whether replicas may be placed. It is false in these cases:
   * - Some member has not reported to this manager yet.
   * - After a metadata restore, nodes have yet to send their newer topologies. A table that looks new may already exist on them.
   * - A node is about to stop for a restart.
   */
  readonly mayPlace: boolean;
  /** The nodes' free disk space. If absent, every disk is assumed to have room. */
  readonly disks?: DiskView;
}

/** How long a new table waits for all expected nodes to register. After that, it is placed on the registered nodes only. */
export const PLACEMENT_WAIT_MS = 60_000;

/** Updates the tables' replica counts, places new tables and repairs placed ones, as far as is possible now. */
export function planState(state: ClusterState, context: PlanContext): ClusterState {
  const resolved = resolveReplicas(state);
  return context.mayPlace ? repairTables(placeTables(resolved, context), context) : resolved;
}

/** The number of replicas that a table's spec asks for. The default is high enough to satisfy `minInSyncReplicas`. */
export function wantedReplicas({ spec }: TableRecord, byDefault: number): number {
  const least = Math.max(byDefault, 1 + (spec.minInSyncReplicas ?? 0));
  return Math.min(
    spec.replicas ?? (spec.consistency === "Consistent" ? DEFAULT_CONSISTENT_REPLICAS : least),
    MAX_REPLICAS,
  );
}

/**
 * Returns how many replicas each slot of the table should have now. This is normally `wantedReplicas`.
 * While the table switches between asynchronous and consistent, it keeps as many replicas as its old mode needs.
 */
export function aimedReplicas(state: ClusterState, record: TableRecord, byDefault: number): number {
  const { table, spec } = record;
  const wanted = wantedReplicas(record, byDefault);
  if (consensusOf(state, table.id) !== undefined) return spec.consistency === "Consistent" ? wanted : table.replicas;
  const isJoining = spec.consistency === "Consistent" && state.assignments.has(table.id);
  return isJoining ? Math.max(wanted, 1 + (spec.minInSyncReplicas ?? 0)) : wanted;
}

/**
 * Returns the default replica count of a table: two, or one in a single-node cluster.
 *
 * Draining one of two nodes lowers the default to one, which drops the second replicas.
 * That is pointless if the drain cannot finish, so a draining node is still counted if some table would have too few nodes
 * without it. A node that is being replaced automatically is always counted, because nobody has asked for a smaller cluster.
 */
export function defaultReplicas(state: ClusterState): number {
  const members = [...state.nodes.values()].map(({ node }) => node).filter((node) => node.state !== "retired");
  const draining = [...state.nodes.values()].filter((one) => one.node.state === "draining" && !isBeingReplaced(one));
  let count = members.length - draining.length;
  if (draining.length > 0 && count < 2) {
    const isBlocking = (record: TableRecord) =>
      members.filter((node) => isAllowed(record, node)).length < wantedReplicas(record, 1);
    if (state.tables.values().some(isBlocking)) count = members.length;
  }
  return Math.min(2, Math.max(state.settings.desired?.spec.nodes ?? 1, count));
}

function resolveReplicas(state: ClusterState): ClusterState {
  const byDefault = defaultReplicas(state);
  let tables: Map<TableId, TableRecord> | undefined;
  for (const [id, record] of state.tables) {
    const replicas = aimedReplicas(state, record, byDefault);
    if (replicas === record.table.replicas) continue;
    tables ??= new Map(state.tables);
    tables.set(id, { ...record, table: { ...record.table, replicas } });
  }
  return tables === undefined ? state : { ...state, tables };
}

/** The reason why a table cannot be placed yet, or undefined if it can. */
export function placementBlocker(state: ClusterState, record: TableRecord, nowMs: number): string | undefined {
  const count = usableNodes(state).length;
  const expected = Math.max(state.settings.desired?.spec.nodes ?? 1, record.table.replicas);
  const draining = [...state.nodes.values()].filter(({ node }) => node.state === "draining").length;
  const others = draining > 0 ? `; ${draining} are draining and get no replicas` : "";
  if (count === 0) return `waits for nodes: none of ${expected} has registered${others}`;
  if (!state.nodes.values().some(({ node }) => isAllowed(record, node))) {
    return `waits for nodes: its placement allows none of the ${countOf(count, "node")}; add their zones or names to it`;
  }
  const allowedCount = state.nodes
    .values()
    .filter(({ node }) => isAllowed(record, node))
    .toArray().length;
  if (record.table.consistency === "Consistent" && allowedCount < record.table.replicas) {
    return `waits for nodes: a consistent table needs one for each of its ${countOf(record.table.replicas, "replica")}, and may use ${allowedCount}${others}`;
  }
  if (count >= expected || nowMs - record.createdMs >= PLACEMENT_WAIT_MS) return undefined;
  return `waits for nodes: ${count} of ${expected} have registered${others}`;
}

function placeTables(state: ClusterState, context: PlanContext): ClusterState {
  const waiting = [...state.tables.values()].filter(
    (record) =>
      !state.assignments.has(record.table.id) &&
      !isAwaitingSource(record) &&
      placementBlocker(state, record, context.nowMs) === undefined,
  );
  if (waiting.length === 0) return state;
  const nodes = usableNodes(state);
  const loads = loadsOf(state);
  const ids = new ReplicaIdSource(state.counters.nextReplicaId);
  const assignments = new Map(state.assignments);
  for (const record of waiting.toSorted((a, b) => a.table.id - b.table.id)) {
    const { table } = record;
    const allowed = nodes.filter((node) => isAllowed(record, node)).map((node) => locate(state, node));
    const isTogether = table.leaders === "Together";
    const isInterleaved = table.firstKeys !== undefined;
    const slots = placeTable(table.slots, {
      nodes: allowed,
      replicas: table.replicas,
      loads,
      ids,
      isTogether,
      isInterleaved,
    }).map((slot) => withFittestLeader(slot, context));
    const mode = wantedModeOf(record);
    assignments.set(
      table.id,
      slots.map((slot) => inFirstMode(slot, mode)),
    );
  }
  const placed: ClusterState = { ...state, assignments, counters: { ...state.counters, nextReplicaId: ids.next } };
  return waiting.reduce((next, { table }) => resetSynchrony(next, table.id), placed);
}

/** A new slot has no writes that a replica could lack, so all its replicas start as voters or as set members. */
function inFirstMode(slot: SlotAssignment, mode: TableMode): SlotAssignment {
  if (mode === "Consistent") return { ...slot, consensus: "on" };
  return mode === "Synchronous" ? markReplicas(slot, () => "member") : slot;
}

/**
 * Chooses the first leader of a newly placed slot: the first replica whose node has the lowest `unfitnessOf`.
 * All slots of a `Together` table list their nodes in the same order, so they get the same leader.
 */
function withFittestLeader(slot: SlotAssignment, observed: Observations): SlotAssignment {
  const unfitness: number[] = slot.replicas.map(({ node }) => unfitnessOf(node, observed));
  return { ...slot, leader: unfitness.indexOf(Math.min(...unfitness)) };
}

function repairTables(state: ClusterState, context: PlanContext): ClusterState {
  const nodes = usableNodes(state);
  let loads: NodeLoads | undefined;
  const ids = new ReplicaIdSource(state.counters.nextReplicaId);
  const isMember = (node: NodeId) => state.nodes.has(node) && !isRetired(state, node);
  const chooseLeader = (slot: SlotAssignment) =>
    slot.replicas.every(({ node }) => isMember(node) || context.isFenced(node))
      ? chooseSuccessor(slot, isMember, context)
      : -1;
  const reportedTerm = (slot: SlotAssignment) => highestTerm(slot, context);
  const countLoads = (): NodeLoads => {
    loads ??= loadsOf(state);
    return loads;
  };
  const ledger = context.disks && new RoomLedger(context.disks);
  let assignments: Map<TableId, readonly SlotAssignment[]> | undefined;
  for (const [id, slots] of state.assignments) {
    const record = present(state.tables.get(id), "a placed table");
    const { replicas, leaders } = record.table;
    const isTogether = leaders === "Together";
    const allowed = nodes.filter((node) => isAllowed(record, node)).map((node) => locate(state, node));
    const loadOf = (node: NodeId) => countLoads().replicas(node);
    const repaired = repairTable(slots, {
      nodes: isTogether ? chooseHome(slots, allowed.length, { nodes: allowed, loadOf }) : allowed,
      replicas,
      isTogether,
      // A getter, so that the loads are counted only if a replica must be placed.
      get loads() {
        return countLoads();
      },
      ids,
      isMember,
      chooseLeader: isTogether ? onOneNode(slots, chooseLeader, { ...context, isMember }) : chooseLeader,
      reportedTerm,
      isAlive: context.isAlive,
      room: ledger?.forTable(id, isTogether ? slots : undefined),
    });
    if (repaired === slots) continue;
    assignments ??= new Map(state.assignments);
    assignments.set(id, repaired);
  }
  if (assignments === undefined) return state;
  return { ...state, assignments, counters: { ...state.counters, nextReplicaId: ids.next } };
}

type MemberObservations = SuccessorView & { readonly isMember: (node: NodeId) => boolean };

/**
 * Returns a function that chooses new leaders for the slots of a `Together` table, all on one node where possible.
 * It falls back to `choose` for a slot that this node cannot lead. A table with in-sync sets waits instead, if its slots share a
 * follower's node, because different leaders could each have a part of a transaction.
 * The node need not have the longest log of every slot, because a new leader fetches missing entries from the other replicas.
 */
function onOneNode(
  slots: readonly SlotAssignment[],
  choose: (slot: SlotAssignment) => number,
  observed: MemberObservations,
): (slot: SlotAssignment) => number {
  let first: NodeId | undefined;
  let bound: { readonly isShared: boolean; readonly node: NodeId | undefined } | undefined;
  return (slot) => {
    const best = choose(slot);
    if (best < 0) return best;
    if (hasSetMembers(slot)) bound ??= findSharedFollower(slots, observed);
    if (bound?.isShared) return slot.replicas.findIndex(({ node }) => node === bound?.node);
    first ??= findWholeFollower(slots, observed) ?? slot.replicas[best]?.node;
    const there = chooseSuccessor(slot, (node) => node === first, observed);
    return there < 0 ? best : there;
  };
}

/** Whether one node has a follower of each slot that has lost its leader, and which such node can lead them all. */
function findSharedFollower(slots: readonly SlotAssignment[], observed: MemberObservations) {
  const unled = slots.filter(
    ({ replicas, leader }) => leader < 0 || !observed.isMember(replicas[leader]?.node as NodeId),
  );
  const follows = (node: NodeId) =>
    unled.every(({ replicas }) => replicas.some((one) => one.node === node && !one.isLearner));
  const isShared = unled[0]?.replicas.some(({ node }) => observed.isMember(node) && follows(node)) === true;
  return { isShared, node: findWholeFollower(unled, observed) };
}

/**
 * Chooses one node to lead all `slots` of a `Together` table.
 * Of the nodes that could lead every slot, it returns the one with the most log entries in total.
 * Judging by a single slot would be unsafe: that node may still be copying other slots, and so have only part of a transaction.
 */
function findWholeFollower(slots: readonly SlotAssignment[], observed: MemberObservations): NodeId | undefined {
  const mayLead = (slot: SlotAssignment, node: NodeId) => {
    const chosen = slot.replicas[chooseSuccessor(slot, (one) => one === node, observed)];
    return chosen !== undefined && !chosen.isLearner;
  };
  const indexOf = (node: NodeId) =>
    slots
      .flatMap((slot) => slot.replicas.filter((one) => one.node === node))
      .reduce((sum, { id }) => sum + (observed.positionOf(id)?.index ?? 0), 0);
  return (slots[0]?.replicas ?? [])
    .map(({ node }) => node)
    .filter((node) => observed.isMember(node) && slots.every((slot) => mayLead(slot, node)))
    .toSorted((a, b) => indexOf(b) - indexOf(a) || unfitnessOf(a, observed) - unfitnessOf(b, observed))[0];
}

/**
 * Chooses a slot's new leader after its leader's node was retired.
 * Returns the array index of the follower with the highest {term, index}, or −1 if none can be chosen yet.
 * - All remaining replicas must have reported their log positions.
 * - The follower need not be in sync, because no follower is in sync without a leader.
 * - A follower that is copying a snapshot is never chosen.
 * - An empty follower is chosen only if all replicas were empty, including the lost leader.
 *
 * If the slot's in-sync set has members, one rule replaces these: the follower must be known to have every acknowledged write.
 */
export function chooseSuccessor(
  slot: SlotAssignment,
  isMember: (node: NodeId) => boolean,
  observed: SuccessorView,
): number {
  if (hasSetMembers(slot)) return chooseComplete(slot, isMember, observed);
  const wasEmpty =
    slot.replicas.some(({ node }) => !isMember(node)) &&
    slot.replicas.every(({ id }) => observed.positionOf(id)?.index === 0);
  let best = -1;
  let bestPosition: ObservedPosition | undefined;
  for (const [index, replica] of slot.replicas.entries()) {
    if (!isMember(replica.node)) continue;
    const position = observed.positionOf(replica.id);
    if (position === undefined || !observed.isAlive(replica.node)) return -1;
    const isEmpty = position.index === 0 && position.state !== REPLICA_IN_SYNC;
    if (position.state === REPLICA_COPYING || (isEmpty && !wasEmpty)) continue;
    const isFitter = unfitnessOf(replica.node, observed) < unfitnessOf(slot.replicas[best]?.node, observed);
    if (bestPosition !== undefined && (isFitter ? isAhead(bestPosition, position) : !isAhead(position, bestPosition)))
      continue;
    best = index;
    bestPosition = position;
  }
  return best;
}

function chooseComplete(slot: SlotAssignment, isMember: (node: NodeId) => boolean, observed: SuccessorView): number {
  const indexOf = ({ id }: Replica) => observed.positionOf(id)?.index ?? 0;
  // Clients would mistake the loss of a whole slot for deleted keys, so an empty replica needs more proof than its mark.
  const hadData = slot.replicas.some((replica) => indexOf(replica) > 0);
  const [chosen] = (observed.listComplete?.(slot) ?? listCompleteMembers(slot, observed))
    .filter((replica) => isMember(replica.node) && (indexOf(replica) > 0 || !hadData))
    .toSorted((a, b) => unfitnessOf(a.node, observed) - unfitnessOf(b.node, observed) || indexOf(b) - indexOf(a));
  return chosen === undefined ? -1 : slot.replicas.indexOf(chosen);
}

/** Whether the replica's node is alive and reports the replica as in sync. A leader is always reported as in sync. */
export function isReplicaInSync({ id, node }: Replica, observed: Observations): boolean {
  return observed.isAlive(node) && observed.positionOf(id)?.state === REPLICA_IN_SYNC;
}

/** Whether the replica's node is alive and reports that the replica has no log entries and is not copying a snapshot. */
export function isKnownEmpty({ id, node }: Replica, observed: Observations): boolean {
  const position = observed.positionOf(id);
  return observed.isAlive(node) && position?.index === 0 && position.state !== REPLICA_COPYING;
}

/** The highest term that a replica of the slot has reported; 0 where none has. */
export function highestTerm(slot: SlotAssignment, observed: Observations): number {
  let highest = 0;
  for (const { id } of slot.replicas) highest = Math.max(highest, observed.positionOf(id)?.term ?? 0);
  return highest;
}

export function isAhead(a: ObservedPosition, b: ObservedPosition): boolean {
  return a.term > b.term || (a.term === b.term && a.index > b.index);
}

export function loadsOf(state: ClusterState): NodeLoads {
  const loads = new NodeLoads();
  for (const slots of state.assignments.values()) loads.add(slots);
  return loads;
}
