/**
 * The manager's side of hand-overs. Pure. The node's side is node/replication/leadership/hand-overs.ts.
 * The manager sets a slot's `successor`, and makes that replica the leader once the old leader has stepped down.
 * - In an asynchronous table, `successor` is never changed or removed within a term,
 *   because the leader may already have stepped down.
 * - In a consistent table, `successor` only requests an election, and may be removed at any time.
 */

import {
  type HandOverReply,
  type HandOverRequest,
  RELIEF_LIMIT_MS,
  type SteppedDownRequest,
} from "../../../../node/meta/api/leadership-api.ts";
import { REPLICA_COPYING } from "../../../../node/meta/api/manager-api.ts";
import type { NodeId, ReplicaId } from "../../../../node/meta/ids.ts";
import { isBarred } from "../../../../node/meta/lease-rules.ts";
import { DISK_SLOW, DISK_UNWRITABLE, FIT } from "../../../../node/meta/reports/fitness.ts";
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
import { isOutsideSet } from "../../core/set-standing.ts";
import { changeSlots, findSlots, leaderNodeOf, ledBy, type PlacedSlot, slotsLedBy } from "../../core/slot-changes.ts";
import { isLed } from "../../core/status.ts";
import { changeGroups, commonNodes, type Group, groupSlots, handingTo, nodeOf } from "../../core/together.ts";
import { asLearned } from "../../in-sync/core/set-marks.ts";
import { LONG_REPLAY_MS, listSoonest, PROMPT_REPLAY_MS, replayMsOf, replayMsOn } from "./backlogs.ts";
import type { FailoverView } from "./failover.ts";
import type { NodeReports } from "./leases.ts";
import { isUnresponsive } from "./witnesses.ts";

/**
 * A node takes over slots from an unfit leader only after it has been ready for this long.
 * It needs that time to find out whether its own clock is wrong.
 */
const JUDGED_MS = 2000;

/** Which nodes and replicas may be handed a slot now. */
export class Takers {
  /** The nodes that are ready and may lead. A node is included even if one of its peers cannot reach it at the moment. */
  readonly willing: readonly NodeId[];
  /** The nodes in `willing` that all peers can reach. */
  readonly nodes: ReadonlySet<NodeId>;
  readonly #view: NodeReports;

  constructor(state: ClusterState, view: FailoverView) {
    const alive = memberIds(state).filter((node) => view.isAlive(node) && !view.isAbsent(node));
    // Exclude nodes that some peer cannot reach. That peer's clients would lose access to a slot that is handed to such a node.
    const unreached = new Set(
      alive.flatMap((node) => view.reportOf(node)?.peers.filter(isUnresponsive) ?? []).map(({ node }) => node),
    );
    const isReady = (node: NodeId) => Number.isFinite(view.reportOf(node)?.readySinceMs);
    this.willing = alive.filter((node) => mayTake(state, node, view) && isReady(node));
    this.nodes = new Set(this.willing.filter((node) => !unreached.has(node)));
    this.#view = view;
  }

  /** The followers that may take the slot in an optional hand-over: those of `inSyncOf` that have no replay backlog. */
  of(slot: SlotAssignment): Replica[] {
    return this.inSyncOf(slot).filter(
      (replica) => !isOutsideSet(slot, replica) && replayMsOf(replica, this.#view) <= PROMPT_REPLAY_MS,
    );
  }

  /** The in-sync followers that may take the slot. Empty while the leader is not serving, or a hand-over is already running. */
  inSyncOf(slot: SlotAssignment): Replica[] {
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
  /** The node that should take the slots. If absent, any follower may. */
  readonly to?: NodeId | undefined;
  /** Filters the candidates. If absent, every follower is accepted. */
  readonly accepts?: (follower: Replica) => boolean;
}

/**
 * Starts hand-overs, by setting `successor` on each requested slot that has a suitable follower.
 * It prefers the shortest replay, then the lowest `unfitnessOf`, and then the node that leads the fewest slots.
 * A node with a long replay ahead is chosen only if the leader is evicted or unfit. The leader serves meanwhile.
 * A node that is more unfit than the leader is chosen only if the leader has to go, because it is evicted or being moved.
 */
export function nameSuccessors(state: ClusterState, request: SuccessorRequest, view: FailoverView): ClusterState {
  if (request.slots.length === 0) return state;
  const takers = new Takers(state, view);
  const loads = loadsOf(state);
  return changeGroups(state, request.slots, (group) => {
    const [{ slot }] = group;
    const isGoing = (node: NodeId) =>
      Number(state.nodes.get(node)?.node.state === "draining" || node === nodeOf(slot, slot.move?.from));
    const unfitness = (node: NodeId) => unfitnessOf(node, view);
    const nodes = listCandidates(state, { ...request, group, takers }, view);
    const [chosen] = listSoonest({ slots: group, nodes }, view).toSorted(
      (a, b) => unfitness(a) - unfitness(b) || isGoing(a) - isGoing(b) || loads.leaders(a) - loads.leaders(b),
    );
    if (chosen !== undefined) for (const _ of group) loads.addReplica(chosen, true);
    return chosen && handingTo(chosen);
  });
}

/** The nodes among which `nameSuccessors` chooses the successor of `group`. */
export function listCandidates(
  state: ClusterState,
  { group, takers, to, accepts }: Omit<SuccessorRequest, "slots"> & { readonly group: Group; readonly takers: Takers },
  view: FailoverView,
): NodeId[] {
  const [{ slot }] = group;
  const leader = leaderNodeOf(slot);
  const isEvicted = leader === undefined || state.nodes.get(leader)?.isRelieved;
  const mustGo = isEvicted || leader === nodeOf(slot, slot.move?.from);
  const isUrgent = isEvicted || unfitnessOf(leader, view) !== FIT;
  return commonNodes(group, (placed) => takers.inSyncOf(placed.slot).filter((one) => accepts?.(one) ?? true))
    .filter((node) => (to ?? node) === node && (mustGo || unfitnessOf(node, view) <= unfitnessOf(leader, view)))
    .filter((node) => isUrgent || replayMsOn(node, group, view) <= LONG_REPLAY_MS);
}

export function planRelief(state: ClusterState, view: FailoverView): ClusterState {
  const relieved = memberIds(state).filter((node) => state.nodes.get(node)?.isRelieved);
  return nameSuccessors(state, { slots: relieved.flatMap((node) => slotsLedBy(state, node)) }, view);
}

/**
 * Hands over the slots of nodes with a full disk or a wrong clock. Only nodes with neither fault take slots, so nothing moves
 * while all disks are full. Unfitness is not stored, so a node gets its share of leaders back once it has recovered.
 * @param hasFailed whether a hand-over to the replica was recently cancelled.
 */
export function relieveUnfit(
  state: ClusterState,
  hasFailed: (replica: ReplicaId) => boolean,
  view: FailoverView,
): ClusterState {
  const unfit = memberIds(state).filter((node) => unfitnessOf(node, view) > DISK_SLOW);
  const accepts = ({ id, node }: Replica) => unfitnessOf(node, view) <= DISK_SLOW && !hasFailed(id);
  return evacuate(state, { slots: unfit.flatMap((node) => slotsLedBy(state, node)), accepts }, view);
}

/** Like `nameSuccessors`, for slots whose leader has a fault. It starts only hand-overs that can finish and will last. */
export function evacuate(
  state: ClusterState,
  request: Required<Omit<SuccessorRequest, "to">>,
  view: FailoverView,
): ClusterState {
  const slots = request.slots.filter(({ slot }) => canElect(slot, view));
  const isJudged = (node: NodeId) => view.nowMs - (view.reportOf(node)?.readySinceMs ?? view.nowMs) >= JUDGED_MS;
  // A replica that a move is removing must not become the successor.
  // The move would make it give the slot back at once, and the slot could go back and forth without the removal ever finishing.
  const leaving = new Set(slots.map(({ slot }) => joiningOf(slot) === undefined && slot.move?.from));
  const accepts = (one: Replica) => request.accepts(one) && isJudged(one.node) && !leaving.has(one.id);
  return nameSuccessors(state, { slots, accepts }, view);
}

/**
 * Hands over the slots whose new leader has a long replay ahead, if a follower could serve at once.
 * That happens when the only follower took over with a backlog, and the former leader has come back.
 */
export function relieveReplaying(
  state: ClusterState,
  hasFailed: (replica: ReplicaId) => boolean,
  view: FailoverView,
): ClusterState {
  const isReplaying = (slot: SlotAssignment) => replayMsOf(slot.replicas[slot.leader], view) > LONG_REPLAY_MS;
  const leaders = new Set(findSlots(state, isReplaying).map(({ slot }) => leaderNodeOf(slot)));
  if (leaders.size === 0) return state;
  const groups = groupSlots(state, slotsLedBy(state, ...leaders));
  const slots = groups.filter((group) => group.some(({ slot }) => isReplaying(slot))).flat();
  const accepts = (replica: Replica) => replayMsOf(replica, view) <= PROMPT_REPLAY_MS && !hasFailed(replica.id);
  return nameSuccessors(state, { slots, accepts }, view);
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
  // The estimate for a young backlog does not count, because a short pause of the replay inflates it.
  const isSlow = (one: Replica) =>
    replayMsOf(one, view) > RELIEF_LIMIT_MS && (view.backlogOf?.(one)?.ageMs ?? 0) > LONG_REPLAY_MS;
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
