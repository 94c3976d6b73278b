/**
 * Changes a table's consistency mode, step by step,
 * to the mode in its spec (docs/formats/metadata.md, "Changing the mode"). Pure.
 * - To become consistent: asynchronous → `joining` → `on`.
 * - To become asynchronous: `on` → `leaving` → asynchronous. `leaving` can also fall back to `on`.
 *
 * Here, "asynchronous" also stands for a synchronous table. That keeps its in-sync sets during `joining`, and gets new ones in the
 * commit that ends `leaving`.
 *
 * Invariant: each step changes the phase of all the table's slots in one epoch. It never changes their replicas or leaders.
 */

import { countOf } from "../../../../node/base/text/count-of.ts";
import type { NodeId, TableId } from "../../../../node/meta/ids.ts";
import { isBarred } from "../../../../node/meta/lease-rules.ts";
import type { Consensus, Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { votersOf } from "../../../../node/meta/topology/voters.ts";
import {
  type ClusterState,
  comingEpoch,
  isRetired,
  type Observations,
  type TableRecord,
  withEntry,
} from "../../core/cluster-state.ts";
import { aimedReplicas, highestTerm } from "../../core/plan.ts";
import { leaderNodeOf } from "../../core/slot-changes.ts";
import { isLed } from "../../core/status.ts";
import { hasUnsyncedLeader } from "../../core/synced-logs.ts";
import { areTogether } from "../../core/together.ts";
import type { FailoverView } from "../../failover/core/failover.ts";
import { markReplicas } from "../../in-sync/core/set-marks.ts";
import { resetSynchrony, wantedModeOf } from "../../in-sync/core/table-mode.ts";
import { listNames } from "../../moves/core/plan-moves.ts";
import { hasElected } from "./elected.ts";
import { consensusOf, hasElectedLeader, isCurrent, TERM_LEAP } from "./majorities.ts";
import type { Ages, VoterGate } from "./voter-gate.ts";

/**
 * How long a table may stay in the `leaving` phase on its way from consistent to asynchronous. After that it returns to `on`.
 * The limit is needed because no leader can be elected during `leaving`.
 */
export const LEAVING_LIMIT_MS = 10_000;

export interface ModeContext {
  readonly view: FailoverView;
  readonly gate: VoterGate;
  readonly ages: Ages;
  /** Whether a retired node can no longer hold a lease. */
  readonly isFenced: (node: NodeId) => boolean;
}

type Slots = readonly SlotAssignment[];

export function isChangingMode(state: ClusterState, { table }: TableRecord): boolean {
  const steady = table.consistency === "Consistent" ? "on" : undefined;
  return state.assignments.has(table.id) && consensusOf(state, table.id) !== steady;
}

export function planModes(before: ClusterState, context: ModeContext): ClusterState {
  let state = before;
  for (const [table, record] of before.tables) {
    const slots = isChangingMode(before, record) ? step(before, record, context) : undefined;
    if (slots === undefined) continue;
    state = resetSynchrony({ ...state, assignments: withEntry(state.assignments, table, slots) }, table);
  }
  return state;
}

/** The table's slots after the next step of its mode change, or undefined if the table must wait. */
function step(state: ClusterState, record: TableRecord, context: ModeContext): Slots | undefined {
  const { view, gate, ages, isFenced } = context;
  const { id: table, consistency } = record.table;
  const slots = state.assignments.get(table) ?? [];
  const observed = { ...view, isAlive: (node: NodeId) => view.isAlive(node) && !view.isAbsent(node) };
  const consensus = consensusOf(state, table);
  if (consensus === "joining") {
    const isGone = (node: NodeId | undefined) => node === undefined || (isRetired(state, node) && isFenced(node));
    const isDone = (slot: SlotAssignment) => slot.acceptsLoss || hasElected(slot, view) || isGone(leaderNodeOf(slot));
    return slots.every(isDone) ? marked(slots, "on") : undefined;
  }
  const isBlocked = findModeBlocker(state, record, observed) !== undefined;
  if (consensus === undefined) return isBlocked ? undefined : join(slots, view);
  const { markEpoch = Number.POSITIVE_INFINITY, markMs = view.nowMs } = ages.get(table) ?? {};
  // Whether every voter has stored the table's current `consensus` phase on disk. The next phase must wait for that.
  // Otherwise a node that cannot write its topology would make the table loop: `on`, `leaving`, a timeout, and `on` again.
  const isMarkKept = slots.every((slot) => votersOf(slot).every((voter) => gate.hasKept(voter, markEpoch)));
  if (consensus === "on") {
    const isSettled = slots.every((slot, index) => gate.isSettled({ table, index, slot }));
    return !isBlocked && isMarkKept && isSettled ? marked(slots, "leaving") : undefined;
  }
  if (consistency === "Consistent" || !slots.every((slot) => isUnchallenged(slot, observed)))
    return marked(slots, "on");
  // A majority may have committed writes without the leader, which is the only replica that the next mode relies on.
  if (isMarkKept && !slots.some((slot) => hasUnsyncedLeader(slot, view))) return leave(state, record);
  return view.nowMs - markMs < LEAVING_LIMIT_MS ? undefined : marked(slots, "on");
}

/** Ends the elections. The elected leader has every committed write, so it is the first member of a synchronous table's set. */
function leave(state: ClusterState, record: TableRecord): Slots {
  const isSynchronous = wantedModeOf(record) === "Synchronous";
  return (state.assignments.get(record.table.id) ?? []).map(({ consensus: _, ...slot }) => {
    const markOf = (one: Replica) => {
      if (!isSynchronous || one.isLearner) return "out";
      return one === slot.replicas[slot.leader] ? "member" : comingEpoch(state);
    };
    return markReplicas({ ...slot, term: slot.term + 1 }, markOf);
  });
}

function marked(slots: Slots, consensus: Consensus): Slots {
  return slots.map((slot) => ({ ...slot, consensus }));
}

/**
 * Starts to make an asynchronous table consistent, by putting its slots into the `joining` phase.
 * All slots get the same new term, because one election will cover all slots of a `Together` table.
 */
function join(slots: Slots, observed: Observations): Slots {
  const term = slots.reduce((most, slot) => Math.max(most, slot.term, highestTerm(slot, observed)), 0) + TERM_LEAP;
  return slots.map((slot) => ({ ...slot, term, consensus: "joining" }));
}

/**
 * Whether the slot has an elected leader, and no new election can be under way.
 * To rule out an election, every voter must be alive, must not be suspect, and must still report `slot.term`.
 */
function isUnchallenged(slot: SlotAssignment, observed: Observations): boolean {
  const isInSameTerm = (voter: Replica) =>
    observed.isAlive(voter.node) && !observed.isSuspect?.(voter) && observed.positionOf(voter.id)?.term === slot.term;
  return hasElectedLeader(slot, observed) && votersOf(slot).every(isInSameTerm);
}

/**
 * Returns what the table must wait for before it can switch between asynchronous and consistent, or undefined if nothing.
 * The result is a phrase for the user, such as "each slot has 3 replicas in sync".
 */
export function findModeBlocker(state: ClusterState, record: TableRecord, observed: Observations): string | undefined {
  const { id, leaders } = record.table;
  const slots = state.assignments.get(id) ?? [];
  const isJoining = consensusOf(state, id) === undefined;
  const wanted = aimedReplicas(state, record, 1);
  if (isJoining && slots.some((slot) => slot.replicas.length !== wanted || votersOf(slot).length !== wanted))
    return `each slot has ${countOf(wanted, "replica")} in sync`;
  const late = listLate(state, id, observed);
  if (late.length > 0) return `the replicas on ${listNames(late)} are in sync`;
  if (slots.some(({ move, successor }) => move !== undefined || successor !== undefined))
    return "its moves and hand-overs have ended";
  if (leaders === "Together" && !areTogether(slots)) return "its slots have the same nodes and one leader";
  return slots.every((slot) => isLed(slot, observed) && !slot.acceptsLoss) ? undefined : "each slot has a leader";
}

function listLate(state: ClusterState, table: TableId, observed: Observations): string[] {
  const late = new Set<NodeId>();
  const isSynchronous = state.tables.get(table)?.table.synchrony !== undefined;
  for (const slot of state.assignments.get(table) ?? []) {
    // All voters must be set members, so that any majority has the writes of a leader that is lost before the first election.
    const isOut = (voter: Replica) => isSynchronous && slot.consensus === undefined && !voter.isSetMember;
    for (const voter of votersOf(slot))
      if (!isCurrent(slot, voter, observed) || isOut(voter) || isBarred(state.settings.leases, voter.node))
        late.add(voter.node);
  }
  return [...late].flatMap((node) => state.nodes.get(node)?.node.name ?? []).sort();
}
