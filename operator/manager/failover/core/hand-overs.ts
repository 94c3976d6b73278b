/**
 * The manager's side of hand-overs: it names a successor, and gives it the slot once the leader has stepped down
 * (node/replication/leadership/hand-overs.ts). Pure.
 * Invariant: a successor's mark is never changed or removed within a term, because the leader may have stepped down for it.
 * In a consistent table the mark is only a request. The successor is elected, and the mark may go at any time.
 */

import type { HandOverReply, HandOverRequest, SteppedDownRequest } from "../../../../node/meta/api/leadership-api.ts";
import { REPLICA_COPYING } from "../../../../node/meta/api/manager-api.ts";
import type { NodeId, ReplicaId } from "../../../../node/meta/ids.ts";
import { isBarred } from "../../../../node/meta/lease-rules.ts";
import { DISK_UNWRITABLE, FIT } from "../../../../node/meta/reports/fitness.ts";
import { joiningOf } from "../../../../node/meta/topology/slot-moves.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { isIntact, isMajority, lacksMajority } from "../../consensus/core/majorities.ts";
import {
  type ClusterState,
  isRetired,
  memberIds,
  type Observations,
  unfitnessOf,
  withEntry,
} from "../../core/cluster-state.ts";
import { isReplicaInSync, loadsOf } from "../../core/plan.ts";
import { changeSlots, findSlots, leaderNodeOf, ledBy, type PlacedSlot, slotsLedBy } from "../../core/slot-changes.ts";
import { isLed } from "../../core/status.ts";
import { changeGroups, commonNodes, handingTo, nodeOf } from "../../core/together.ts";
import type { FailoverView } from "./failover.ts";
import type { NodeReports } from "./leases.ts";
import { isTroubled } from "./witnesses.ts";

/** A node that has just started needs a moment to judge its own clock. */
const JUDGED_MS = 2000;

/** Which nodes and replicas may be handed a slot now. */
export class Takers {
  /** The nodes that are ready and may lead, even if a peer is waiting for an answer of theirs just now. */
  readonly willing: readonly NodeId[];
  /** The willing nodes that all peers reach. */
  readonly nodes: ReadonlySet<NodeId>;
  readonly #view: NodeReports;

  constructor(state: ClusterState, view: FailoverView) {
    const alive = memberIds(state).filter((node) => view.isAlive(node) && !view.isAbsent(node));
    // The clients of a node that has no link to the successor would lose the slot.
    const unreached = new Set(
      alive.flatMap((node) => view.reportOf(node)?.peers.filter(isTroubled) ?? []).map(({ node }) => node),
    );
    const isReady = (node: NodeId) => Number.isFinite(view.reportOf(node)?.readySinceMs);
    this.willing = alive.filter((node) => mayTake(state, node, view) && isReady(node));
    this.nodes = new Set(this.willing.filter((node) => !unreached.has(node)));
    this.#view = view;
  }

  /** The followers that are in sync with the slot's leader. None while it does not lead, or is handing the slot over. */
  of(slot: SlotAssignment): Replica[] {
    if (slot.successor !== undefined || !isLed(slot, this.#view)) return [];
    if (slot.consensus !== undefined && slot.consensus !== "on") return [];
    return slot.replicas.filter(
      (replica, i) =>
        i !== slot.leader &&
        isElectable(slot, replica, this.#view) &&
        this.nodes.has(replica.node) &&
        isInSyncNow(slot, replica, this.#view),
    );
  }
}

function isElectable(slot: SlotAssignment, replica: Replica, observed: Observations): boolean {
  return slot.consensus === undefined || (!replica.isLearner && isIntact(replica, observed));
}

function mayTake(state: ClusterState, node: NodeId, view: FailoverView): boolean {
  const isWilling =
    !state.nodes.get(node)?.isRelieved && !isRetired(state, node) && !isBarred(state.settings.leases, node);
  return isWilling && view.isAlive(node) && !view.isAbsent(node);
}

export function isInSyncNow(slot: SlotAssignment, replica: Replica, observed: Observations): boolean {
  return isReplicaInSync(replica, observed) && observed.positionOf(replica.id)?.term === slot.term;
}

export interface SuccessorRequest {
  readonly slots: readonly PlacedSlot[];
  /** Absent: any follower's node. */
  readonly to?: NodeId | undefined;
  /** Absent: any follower. */
  readonly accepts?: (follower: Replica) => boolean;
}

/**
 * Names a successor for each of the slots that can have one: the fittest follower, and then the one that leads fewest.
 * A follower that is less fit than the leader is named only if the leader has to go.
 */
export function nameSuccessors(state: ClusterState, request: SuccessorRequest, view: FailoverView): ClusterState {
  if (request.slots.length === 0) return state;
  const takers = new Takers(state, view);
  const loads = loadsOf(state);
  return changeGroups(state, request.slots, (group) => {
    const [{ slot }] = group;
    const isGoing = (node: NodeId) =>
      Number(state.nodes.get(node)?.node.state === "draining" || node === nodeOf(slot, slot.move?.from));
    const leader = leaderNodeOf(slot);
    const mustGo =
      leader === undefined || state.nodes.get(leader)?.isRelieved || leader === nodeOf(slot, slot.move?.from);
    const unfitness = (node: NodeId | undefined) => unfitnessOf(node, view);
    const [chosen] = commonNodes(group, (placed) =>
      takers.of(placed.slot).filter((one) => request.accepts?.(one) ?? true),
    )
      .filter((node) => (request.to ?? node) === node && (mustGo || unfitness(node) <= unfitness(leader)))
      .toSorted(
        (a, b) => unfitness(a) - unfitness(b) || isGoing(a) - isGoing(b) || loads.leaders(a) - loads.leaders(b),
      );
    if (chosen !== undefined) for (const _ of group) loads.addReplica(chosen, true);
    return chosen && handingTo(chosen);
  });
}

export function planRelief(state: ClusterState, view: FailoverView): ClusterState {
  const relieved = memberIds(state).filter((node) => state.nodes.get(node)?.isRelieved);
  return nameSuccessors(state, { slots: relieved.flatMap((node) => slotsLedBy(state, node)) }, view);
}

/**
 * Takes the slots from nodes with a full disk or a wrong clock. They go only to nodes that are fit, so nothing moves while all
 * disks are full. Nothing is stored, so a node gets its share back once it has recovered.
 * @param hasFailed says of a replica that a hand-over to it has just been given up.
 */
export function relieveUnfit(
  state: ClusterState,
  hasFailed: (replica: ReplicaId) => boolean,
  view: FailoverView,
): ClusterState {
  const unfit = memberIds(state).filter((node) => unfitnessOf(node, view) !== FIT);
  const slots = unfit.flatMap((node) => slotsLedBy(state, node)).filter(({ slot }) => canElect(slot, view));
  const isJudged = (node: NodeId) => view.nowMs - (view.reportOf(node)?.readySinceMs ?? view.nowMs) >= JUDGED_MS;
  // A replica that is being removed would hand the slot back at once, and its removal would never end.
  const leaving = new Set(slots.map(({ slot }) => joiningOf(slot) === undefined && slot.move?.from));
  const accepts = ({ id, node }: Replica) =>
    unfitnessOf(node, view) === FIT && isJudged(node) && !hasFailed(id) && !leaving.has(id);
  return nameSuccessors(state, { slots, accepts }, view);
}

/** A vote is written to the log. Without a majority that can do so, a leader that steps down would end the reads, too. */
function canElect(slot: SlotAssignment, observed: Observations): boolean {
  const canVote = (voter: Replica) =>
    isIntact(voter, observed) && unfitnessOf(voter.node, observed) !== DISK_UNWRITABLE;
  return slot.consensus === undefined || isMajority(slot, canVote);
}

export function relieveNode(state: ClusterState, node: NodeId, { isRelieved, startId }: HandOverRequest): ClusterState {
  const record = state.nodes.get(node);
  if (record === undefined || (startId ?? record.startId) !== record.startId || isRelieved === !!record.isRelieved)
    return state;
  return { ...state, nodes: withEntry(state.nodes, node, { ...record, isRelieved: isRelieved || undefined }) };
}

/** How many of the slots that the node leads may still be handed over, and how many not. */
export function countRelief(
  state: ClusterState,
  node: NodeId,
  view: FailoverView,
): Pick<HandOverReply, "pending" | "kept"> {
  const slots = slotsLedBy(state, node);
  const mayBeTaken = (slot: SlotAssignment) =>
    !lacksMajority(slot, view) &&
    slot.replicas.some(
      (replica) =>
        mayTake(state, replica.node, view) &&
        isElectable(slot, replica, view) &&
        view.positionOf(replica.id)?.state !== REPLICA_COPYING,
    );
  const isGiving = state.nodes.get(node)?.isRelieved === true && view.isAlive(node);
  const pending = isGiving ? slots.filter(({ slot }) => slot.successor !== undefined || mayBeTaken(slot)).length : 0;
  return { pending, kept: slots.length - pending };
}

/** The leader has stepped down: each slot goes to its successor, or back to the leader if the successor has gone away. */
export function finishHandOvers(state: ClusterState, request: SteppedDownRequest, view: FailoverView): ClusterState {
  if (state.nodes.get(request.nodeId)?.startId !== request.startId) return state;
  const slots = request.slots.flatMap(([table, index, term]) => {
    const slot = state.assignments.get(table)?.[index];
    return slot?.term === term && slot.consensus === undefined && leaderNodeOf(slot) === request.nodeId
      ? [{ table, index, slot }]
      : [];
  });
  return changeSlots(state, slots, ({ slot }) =>
    ledBy(slot, hasSuccessor(state, slot, view) ? slot.successor : slot.replicas[slot.leader]?.id, view),
  );
}

/** Gives up the hand-overs whose successors have gone away, and those that take too long. */
export function cancelHandOvers(
  state: ClusterState,
  isOverdue: (slot: SlotAssignment) => boolean,
  view: FailoverView,
): ClusterState {
  // A leader that the manager does not reach would go on in the old term without its followers.
  const isCutOff = (node: NodeId | undefined) => node !== undefined && !view.isAlive(node) && !isRetired(state, node);
  const marked = findSlots(
    state,
    (slot) => slot.successor !== undefined && (slot.consensus !== undefined || !isCutOff(leaderNodeOf(slot))),
  );
  return changeGroups(state, marked, (group) =>
    group.some(({ slot }) => isOverdue(slot) || !hasSuccessor(state, slot, view))
      ? (slot) => withoutSuccessor(slot, view)
      : undefined,
  );
}

function withoutSuccessor(slot: SlotAssignment, observed: Observations): SlotAssignment {
  const { successor: _, ...kept } = slot;
  return slot.consensus === undefined ? ledBy(slot, slot.replicas[slot.leader]?.id, observed) : kept;
}

function hasSuccessor(state: ClusterState, slot: SlotAssignment, view: FailoverView): boolean {
  return slot.replicas.some(
    ({ id, node }, i) => id === slot.successor && i !== slot.leader && mayTake(state, node, view),
  );
}

/** In asynchronous tables, learners that are in sync are learners no more, and an accepted loss is forgotten once the slot is led. */
export function settleMarks(state: ClusterState, observed: Observations): ClusterState {
  const marked = findSlots(
    state,
    (slot) =>
      slot.consensus === undefined && (slot.acceptsLoss === true || slot.replicas.some(({ isLearner }) => isLearner)),
  );
  return changeGroups(state, marked, (group) => {
    if (!group.every(({ slot }) => isLed(slot, observed))) return undefined;
    const inSync = commonNodes(group, ({ slot }) => slot.replicas.filter((one) => isInSyncNow(slot, one, observed)));
    const isGrown = ({ node, isLearner }: Replica) => isLearner === true && inSync.includes(node);
    return (slot) => {
      const { acceptsLoss, ...kept } = slot;
      if (!acceptsLoss && !slot.replicas.some(isGrown)) return slot;
      return { ...kept, replicas: slot.replicas.map((one) => (isGrown(one) ? { id: one.id, node: one.node } : one)) };
    };
  });
}
