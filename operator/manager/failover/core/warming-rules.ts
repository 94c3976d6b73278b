/** The rules of warming: which planned hand-overs wait for it, and when a waiting hand-over is no longer wanted. Pure. */

import type { NodeId, ReplicaId } from "../../../../node/meta/ids.ts";
import { FIT } from "../../../../node/meta/reports/fitness.ts";
import { type ClusterState, unfitnessOf } from "../../core/cluster-state.ts";
import { leaderNodeOf, type PlacedSlot } from "../../core/slot-changes.ts";
import { type Group, replicaOn, wantsTogether } from "../../core/together.ts";
import { mayStepByLoad } from "../../leader-load/core/load-spread.ts";
import { stageOf } from "../../moves/core/move-marks.ts";
import { hasBacklog, hasLongBacklogOn, listSoonest } from "./backlogs.ts";
import type { FailoverView } from "./failover.ts";
import { canElect, listCandidates, type Takers } from "./hand-overs.ts";
import { hasStalled, listSteadyNodes } from "./leader-spread.ts";

/** Why a hand-over was planned: the leader is evicted, its replica is moving, or leaders are balanced by load or by count. */
export type Cause = "eviction" | "move" | "load" | "count";

/** A hand-over that has been chosen, but whose successor is not yet in the metadata. */
export interface PlannedHandOver {
  readonly cause: Cause;
  readonly group: Group;
  readonly from: NodeId;
  readonly to: NodeId;
  readonly isTogether: boolean;
}

export interface ChoiceView extends FailoverView {
  readonly takers: Takers;
  /** Whether the replica is excluded from leader balancing. */
  isLeftAlone(replica: ReplicaId): boolean;
}

/** The slots that have a successor in `after`, and had none in `before`. */
export function listNamed(before: ClusterState, after: ClusterState): PlacedSlot[] {
  return [...after.assignments].flatMap(([table, slots]) => {
    const old = before.assignments.get(table);
    if (old === slots) return [];
    return slots.flatMap((slot, index) =>
      slot.successor !== undefined && old?.[index]?.successor === undefined ? { table, index, slot } : [],
    );
  });
}

/** The group's slots as they are in `state`. Undefined if one is gone, has a successor, or has another term or leader. */
export function findUnchanged(state: ClusterState, { group, from, isTogether }: PlannedHandOver): Group | undefined {
  if (wantsTogether(state, group[0].table) !== isTogether) return undefined;
  const found = group.flatMap(({ table, index, slot: old }) => {
    const slot = state.assignments.get(table)?.[index];
    const isSame = slot?.term === old.term && leaderNodeOf(slot) === from && slot.successor === undefined;
    return isSame ? { table, index, slot } : [];
  });
  const [first, ...rest] = found;
  return first !== undefined && found.length === group.length ? [first, ...rest] : undefined;
}

export function isStillWanted(state: ClusterState, { cause, group, from, to }: PlannedHandOver): boolean {
  if (cause === "eviction") return state.nodes.get(from)?.isRelieved === true;
  if (cause === "move") return group.every(({ slot }) => slot.move !== undefined && stageOf(slot) === "handingOver");
  if (state.nodes.get(to)?.isRelieved || group.some(({ slot }) => slot.move !== undefined)) return false;
  return cause === "count" || mayStepByLoad(state);
}

export function isBalancing({ cause }: PlannedHandOver): boolean {
  return cause === "load" || cause === "count";
}

/**
 * Whether the chosen node may still take the slots. It need not be the best choice any more, because its warm cache outweighs
 * a small difference. It loses its place to a fitter node, and to a faster one if it has a long replay ahead.
 */
export function isStillEligible(state: ClusterState, handOver: PlannedHandOver, view: ChoiceView): boolean {
  const { group, to } = handOver;
  const nodes = listCandidates(state, { group, takers: view.takers }, view);
  if (!nodes.includes(to)) return false;
  if (isBalancing(handOver)) return mayBalance(state, handOver, view);
  if (nodes.some((node) => unfitnessOf(node, view) < unfitnessOf(to, view))) return false;
  return !hasLongBacklogOn(to, group, view) || listSoonest({ slots: group, nodes }, view).includes(to);
}

function mayBalance(state: ClusterState, handOver: PlannedHandOver, view: ChoiceView): boolean {
  const { group, from, to } = handOver;
  if (!group.every(({ slot }) => canElect(slot, view))) return false;
  // Any candidate may reunite a `Together` table, because its transactions fail until then.
  if (isSplit(state, handOver)) return true;
  const isExcluded = ({ slot }: PlacedSlot) =>
    [replicaOn(slot, from), replicaOn(slot, to)].some((one) => one !== undefined && view.isLeftAlone(one.id));
  const isSteady = handOver.isTogether ? unfitnessOf(to, view) === FIT : listSteadyNodes(state, [to], view).length > 0;
  return isSteady && !hasStalled(to, view) && !group.some(isExcluded);
}

/** Whether the slots belong to a `Together` table that has several leaders. */
export function isSplit(state: ClusterState, { group, from, isTogether }: PlannedHandOver): boolean {
  return isTogether && (state.assignments.get(group[0].table) ?? []).some((slot) => leaderNodeOf(slot) !== from);
}

/** Whether the leader serves well enough that its hand-over can wait. */
export function canWait({ group, from }: PlannedHandOver, view: FailoverView): boolean {
  const isReplaying = ({ slot }: PlacedSlot) => hasBacklog(slot.replicas[slot.leader], view);
  return unfitnessOf(from, view) === FIT && !view.diskSpeedOf?.(from)?.isSlow && !group.some(isReplaying);
}
