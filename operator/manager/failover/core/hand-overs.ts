/**
 * The manager's side of hand-overs. Pure. The node's side is node/replication/leadership/hand-overs.ts.
 * The manager sets a slot's `successor`, and makes that replica the leader once the old leader has stepped down.
 * - In an asynchronous table, `successor` is never changed or removed within a term,
 *   because the leader may already have stepped down.
 * - In a consistent table, `successor` only requests an election, and may be removed at any time.
 */

import type { HandOverReply, HandOverRequest, SteppedDownRequest } from "../../../../node/meta/api/leadership-api.ts";
import { REPLICA_COPYING } from "../../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { isBarred } from "../../../../node/meta/lease-rules.ts";
import { DISK_UNWRITABLE } from "../../../../node/meta/reports/fitness.ts";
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
import { loadsOf } from "../../core/plan.ts";
import { changeSlots, findSlots, leaderNodeOf, ledBy, type PlacedSlot, slotsLedBy } from "../../core/slot-changes.ts";
import { isInSyncNow, isLed } from "../../core/status.ts";
import { changeGroups, commonNodes, type Group, handingTo, nodeOf } from "../../core/together.ts";
import { asLearned } from "../../in-sync/core/set-marks.ts";
import { outlastsStop } from "./backlogs.ts";
import type { FailoverView } from "./failover.ts";
import { chooseBest, type HandOverOccasion, isElectable, listEligible, type Selection } from "./successor-rules.ts";
import { isUnresponsive } from "./witnesses.ts";

/** Which nodes and replicas may be handed a slot now. */
export class Takers {
  /** The nodes that are ready and may lead. A node is included even if one of its peers cannot reach it at the moment. */
  readonly willing: readonly NodeId[];
  /** The nodes in `willing` that all peers can reach. */
  readonly nodes: ReadonlySet<NodeId>;
  readonly #balancing: Selection;

  constructor(state: ClusterState, view: FailoverView) {
    const alive = memberIds(state).filter((node) => view.isAlive(node) && !view.isAbsent(node));
    // Exclude nodes that some peer cannot reach. That peer's clients would lose access to a slot that is handed to such a node.
    const unreached = new Set(
      alive.flatMap((node) => view.reportOf(node)?.peers.filter(isUnresponsive) ?? []).map(({ node }) => node),
    );
    const isReady = (node: NodeId) => Number.isFinite(view.reportOf(node)?.readySinceMs);
    this.willing = alive.filter((node) => mayTake(state, node, view) && isReady(node));
    this.nodes = new Set(this.willing.filter((node) => !unreached.has(node)));
    this.#balancing = { occasion: "balancing", state, view, takers: this.nodes };
  }

  /** The followers to which leader balancing may hand the slot. */
  of(slot: SlotAssignment): Replica[] {
    return listEligible(slot, this.#balancing);
  }
}

function mayTake(state: ClusterState, node: NodeId, view: FailoverView): boolean {
  const isWilling =
    !state.nodes.get(node)?.isRelieved && !isRetired(state, node) && !isBarred(state.settings.leases, node);
  return isWilling && view.isAlive(node) && !view.isAbsent(node);
}

export interface SuccessorRequest {
  readonly slots: readonly PlacedSlot[];
  /** The node that should take the slots. If absent, any follower may. */
  readonly to?: NodeId | undefined;
  /** The default is `request`. */
  readonly occasion?: HandOverOccasion;
  readonly hasFailed?: Selection["hasFailed"];
}

/** Starts hand-overs, by setting `successor` on each requested slot that has a suitable follower (successor-rules.ts). */
export function nameSuccessors(state: ClusterState, request: SuccessorRequest, view: FailoverView): ClusterState {
  if (request.slots.length === 0) return state;
  const takers = new Takers(state, view);
  const loads = loadsOf(state);
  return changeGroups(state, request.slots, (group) => {
    const [{ slot }] = group;
    const isLeaving = (node: NodeId) =>
      state.nodes.get(node)?.node.state === "draining" || node === nodeOf(slot, slot.move?.from);
    const nodes = listCandidates(state, { ...request, group, takers }, view);
    const chosen = chooseBest({ slots: group, nodes, isLeaving, loadOf: (node) => loads.leaders(node) }, view);
    if (chosen !== undefined) for (const _ of group) loads.addReplica(chosen, true);
    return chosen && handingTo(chosen);
  });
}

/** The nodes among which `nameSuccessors` chooses the successor of `group`. */
export function listCandidates(
  state: ClusterState,
  request: Omit<SuccessorRequest, "slots"> & { readonly group: Group; readonly takers: Takers },
  view: FailoverView,
): NodeId[] {
  const { group, takers, to, occasion = "request", hasFailed } = request;
  const selection = { occasion, state, view, takers: takers.nodes, hasFailed };
  return commonNodes(group, ({ slot }) => listEligible(slot, selection)).filter((node) => (to ?? node) === node);
}

export function planRelief(state: ClusterState, view: FailoverView): ClusterState {
  const relieved = memberIds(state).filter((node) => state.nodes.get(node)?.isRelieved);
  return nameSuccessors(state, { slots: relieved.flatMap((node) => slotsLedBy(state, node)) }, view);
}

/**
 * Whether the slot could elect a new leader, which needs a majority of voters that can write their vote to disk.
 * If it could not, an unfit leader must keep the slot, so that reads at least continue. Always true for an asynchronous slot.
 */
export function canElect(slot: SlotAssignment, observed: Observations): boolean {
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

/** Counts the slots that the node leads: `pending` slots may still be handed over, and `kept` slots cannot. */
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
  // A stopping node does not wait for followers that cannot finish their replay before it stops anyway.
  const isSlow = (one: Replica) => outlastsStop(one, view);
  const isTooLate = ({ replicas }: SlotAssignment) =>
    replicas.some(isSlow) && replicas.every((one) => one.node === node || !view.isAlive(one.node) || isSlow(one));
  const isPending = ({ slot }: PlacedSlot) => (slot.successor !== undefined || mayBeTaken(slot)) && !isTooLate(slot);
  const pending = isGiving ? slots.filter(isPending).length : 0;
  return { pending, kept: slots.length - pending };
}

/**
 * Completes hand-overs after the leader has stepped down. Each slot goes to its successor, or back to the leader if the successor
 * is no longer available. The successor has every entry, so it becomes a set member even if it was out.
 */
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

/** Cancels the hand-overs that have timed out, or whose successor is no longer available. */
export function cancelHandOvers(
  state: ClusterState,
  isOverdue: (slot: SlotAssignment) => boolean,
  view: FailoverView,
): ClusterState {
  // In an asynchronous table, cancelling a hand-over starts a new term.
  // So do not cancel while the manager cannot reach the leader.
  // The followers would enter the new term, and the leader would continue alone in the old one.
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

/**
 * Clears two temporary flags in the slots of asynchronous tables: `isLearner` once the replica is in sync, and `acceptsLoss` once
 * the leader is serving.
 */
export function settleMarks(state: ClusterState, observed: Observations): ClusterState {
  const marked = findSlots(
    state,
    (slot) =>
      slot.consensus === undefined && (slot.acceptsLoss === true || slot.replicas.some(({ isLearner }) => isLearner)),
  );
  return changeGroups(state, marked, (group) => {
    if (!group.every(({ slot }) => isLed(slot, observed))) return undefined;
    const inSync = commonNodes(group, ({ slot }) => slot.replicas.filter((one) => isInSyncNow(slot, one, observed)));
    const isPromotable = ({ node, isLearner }: Replica) => isLearner === true && inSync.includes(node);
    return (slot) => {
      const { acceptsLoss, ...kept } = slot;
      if (!acceptsLoss && !slot.replicas.some(isPromotable)) return slot;
      return {
        ...kept,
        replicas: slot.replicas.map((one) => (isPromotable(one) ? asLearned(one) : one)),
      };
    };
  });
}
