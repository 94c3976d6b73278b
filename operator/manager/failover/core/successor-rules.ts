/**
 * The rules that say who may lead a slot whose leader could also keep it, and the ranking of those who may. Pure.
 * To add a condition, add a row to `RULES`.
 *
 * These rules protect availability, and never data. A failover first asks which followers have the acknowledged writes
 * (failover.ts). If the leader is gone, no rule here applies, and the followers are only ranked.
 */

import type { NodeId, ReplicaId } from "../../../../node/meta/ids.ts";
import { DISK_SLOW, FIT } from "../../../../node/meta/reports/fitness.ts";
import { joiningOf } from "../../../../node/meta/topology/slot-moves.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { isIntact } from "../../consensus/core/majorities.ts";
import { type ClusterState, type Observations, unfitnessOf } from "../../core/cluster-state.ts";
import { isOutsideSet } from "../../core/set-standing.ts";
import { leaderNodeOf } from "../../core/slot-changes.ts";
import { isInSyncNow, isLed } from "../../core/status.ts";
import { nodeOf } from "../../core/together.ts";
import { hasBacklog, hasLongBacklog, listSoonest, type SuccessorField } from "./backlogs.ts";
import type { NodeReports } from "./leases.ts";

/** The hand-overs by which the manager takes slots from a leader with a fault (faulty-leaders.ts). */
const RESCUES = ["unfitLeader", "slowDisk", "replayingLeader"] as const;
/** A `request` is the eviction of a node's leaders, a move of the leader's replica, or `pika failover`. */
const HAND_OVERS = ["balancing", "request", ...RESCUES] as const;

export type Rescue = (typeof RESCUES)[number];
export type HandOverOccasion = (typeof HAND_OVERS)[number];
/** Why a slot is to get another leader. The last two are failovers from a node that still runs. */
export type Occasion = HandOverOccasion | "stalledDisk" | "restartedLeader";

export interface Selection {
  readonly occasion: Occasion;
  readonly state: ClusterState;
  readonly view: NodeReports;
  /** The nodes that may be handed slots (`Takers.nodes`). Every hand-over needs this. */
  readonly takers?: ReadonlySet<NodeId>;
  /** Whether a hand-over to the replica was recently cancelled. */
  readonly hasFailed?: ((replica: ReplicaId) => boolean) | undefined;
}

interface Rule {
  readonly name: string;
  readonly on: readonly Occasion[];
  readonly refuses: (follower: Replica, slot: SlotAssignment, selection: Selection) => boolean;
}

/** A node needs this long after it has become ready to find out whether its own clock is wrong. */
const JUDGED_MS = 2000;
/** A node with an older heartbeat may be blocked by its own disk. */
const FRESH_MS = 1500;

const RULES = [
  // The leader does not serve, a hand-over is already running, or the table is changing its consistency.
  {
    name: "slotBusy",
    on: HAND_OVERS,
    refuses: (_, slot, { view }) =>
      slot.successor !== undefined || (slot.consensus ?? "on") !== "on" || !isLed(slot, view),
  },
  { name: "nodeUnavailable", on: HAND_OVERS, refuses: ({ node }, _, { takers }) => !takers?.has(node) },
  { name: "notElectable", on: HAND_OVERS, refuses: (one, slot, { view }) => !isElectable(slot, one, view) },
  { name: "notInSync", on: HAND_OVERS, refuses: (one, slot, { view }) => !isInSyncNow(slot, one, view) },
  // A hand-over makes its successor a member of the in-sync set. Only a leader that is evicted or has a fault takes that shortcut.
  { name: "outsideSet", on: ["balancing"], refuses: (one, slot) => isOutsideSet(slot, one) },
  {
    name: "outsideSet",
    on: ["request"],
    refuses: (one, slot, selection) => isOutsideSet(slot, one) && !isUrgent(slot, selection),
  },
  { name: "failedRecently", on: RESCUES, refuses: ({ id }, _, { hasFailed }) => hasFailed?.(id) === true },
  // The move would make this replica give the slot back at once, so the slot could go back and forth for ever.
  {
    name: "beingRemoved",
    on: ["unfitLeader", "slowDisk"],
    refuses: ({ id }, slot) => id === slot.move?.from && joiningOf(slot) === undefined,
  },
  {
    name: "justStarted",
    on: ["unfitLeader", "slowDisk"],
    refuses: ({ node }, _, { view }) => view.nowMs - (view.reportOf(node)?.readySinceMs ?? view.nowMs) < JUDGED_MS,
  },
  // A node that is more unfit than the leader takes over only if the leader has to go.
  {
    name: "unfit",
    on: ["request", ...RESCUES],
    refuses: ({ node }, slot, { state, view }) =>
      unfitnessOf(node, view) > unfitnessOf(leaderNodeOf(slot), view) && !mustGo(state, slot),
  },
  // Slots do not flee from a fault to a node with a like fault. So nothing moves while all disks are full.
  { name: "unfit", on: ["unfitLeader"], refuses: ({ node }, _, { view }) => unfitnessOf(node, view) > DISK_SLOW },
  {
    name: "unfit",
    on: ["slowDisk", "stalledDisk"],
    refuses: ({ node }, _, { view }) => unfitnessOf(node, view) !== FIT,
  },
  // A hand-over loses nothing, so a node that does not report its disk may take the slots. A failover needs fresh evidence.
  {
    name: "diskLate",
    on: ["slowDisk"],
    refuses: ({ node }, _, { view }) => view.diskSpeedOf?.(node)?.isPrompt === false,
  },
  { name: "diskLate", on: ["stalledDisk"], refuses: ({ node }, _, { view }) => !isKnownPrompt(node, view) },
  // These changes gain nothing unless the successor serves at once.
  { name: "backlog", on: ["balancing", "replayingLeader"], refuses: (one, _, { view }) => hasBacklog(one, view) },
  {
    name: "backlog",
    on: ["restartedLeader"],
    refuses: (one, slot, { view }) => slot.consensus === undefined && hasBacklog(one, view),
  },
  // A leader that is evicted or unfit does accept a long replay. It serves meanwhile.
  {
    name: "backlog",
    on: ["request", "slowDisk"],
    refuses: (one, slot, selection) => hasLongBacklog(one, selection.view) && !isUrgent(slot, selection),
  },
  { name: "backlog", on: ["stalledDisk"], refuses: (one, _, { view }) => hasLongBacklog(one, view) },
] as const satisfies readonly Rule[];

export type Refusal = (typeof RULES)[number]["name"];

/** Returns the name of the first rule that keeps the follower from leading the slot, or undefined if it may lead. */
export function findRefusal(follower: Replica, slot: SlotAssignment, selection: Selection): Refusal | undefined {
  return RULES.find(({ on, refuses }: Rule) => on.includes(selection.occasion) && refuses(follower, slot, selection))
    ?.name;
}

export function listEligible(slot: SlotAssignment, selection: Selection): Replica[] {
  return slot.replicas.filter((one, i) => i !== slot.leader && findRefusal(one, slot, selection) === undefined);
}

export interface Ranking extends SuccessorField {
  /** Whether the node can be chosen now. If absent, all can. */
  readonly isAvailable?: (node: NodeId) => boolean;
  /** The total length of the node's logs. A hand-over omits this, because its successor receives the leader's whole log. */
  readonly logLengthOf?: (node: NodeId) => number;
  /** Whether the node would soon have to give the slots away again. */
  readonly isLeaving: (node: NodeId) => boolean;
  readonly loadOf: (node: NodeId) => number;
}

/**
 * Chooses the successor among the nodes that may lead. In this order, it prefers the shortest replay, the longest log, the fittest
 * node, a member of the in-sync set, a node that is not leaving, and the lowest load.
 */
export function chooseBest(ranking: Ranking, observed: Observations): NodeId | undefined {
  const { slots, isAvailable = () => true, logLengthOf = () => 0, isLeaving, loadOf } = ranking;
  const isOutside = (node: NodeId) =>
    slots.some(({ slot }) => slot.replicas.some((one) => one.node === node && isOutsideSet(slot, one)));
  // Rank by replay before checking availability, so that a slow node does not win by being available first.
  // Waiting for the faster node costs nothing. The slow node replays meanwhile, and qualifies when it has caught up.
  return listSoonest(ranking, observed)
    .filter(isAvailable)
    .toSorted(
      (a, b) =>
        logLengthOf(b) - logLengthOf(a) ||
        unfitnessOf(a, observed) - unfitnessOf(b, observed) ||
        Number(isOutside(a)) - Number(isOutside(b)) ||
        Number(isLeaving(a)) - Number(isLeaving(b)) ||
        loadOf(a) - loadOf(b),
    )[0];
}

export function isElectable(slot: SlotAssignment, replica: Replica, observed: Observations): boolean {
  return slot.consensus === undefined || (!replica.isLearner && isIntact(replica, observed));
}

function isEvicted(state: ClusterState, slot: SlotAssignment): boolean {
  const leader = leaderNodeOf(slot);
  return leader === undefined || state.nodes.get(leader)?.isRelieved === true;
}

function mustGo(state: ClusterState, slot: SlotAssignment): boolean {
  return isEvicted(state, slot) || leaderNodeOf(slot) === nodeOf(slot, slot.move?.from);
}

function isUrgent(slot: SlotAssignment, { state, view }: Selection): boolean {
  return isEvicted(state, slot) || unfitnessOf(leaderNodeOf(slot), view) !== FIT;
}

function isKnownPrompt(node: NodeId, view: NodeReports): boolean {
  const isFresh = view.nowMs - (view.reportOf(node)?.lastHeardMs ?? Number.NEGATIVE_INFINITY) < FRESH_MS;
  return isFresh && view.diskSpeedOf?.(node)?.isPrompt === true;
}
