/**
 * Plans the changes of in-sync sets that no leader requests (docs/formats/metadata.md, "In-sync sets"). Pure.
 * It switches tables to and from the synchronous mode, and marks the followers that have caught up as awaited.
 *
 * Invariants
 * 1. A follower becomes a member only by its leader's report (set-changes.ts), never here.
 * 2. A node's followers in a `Together` table are awaited all at once.
 * 3. A table that is becoming consistent keeps its sets until it has elected its leaders.
 */

import type { NodeId } from "../../../../node/meta/ids.ts";
import { isBarred } from "../../../../node/meta/lease-rules.ts";
import { DISK_UNWRITABLE } from "../../../../node/meta/reports/fitness.ts";
import { hasSetMembers, isMarked } from "../../../../node/meta/topology/in-sync-set.ts";
import { leavingOf } from "../../../../node/meta/topology/slot-moves.ts";
import type { Replica, SlotAssignment, Synchrony } from "../../../../node/meta/topology/topology.ts";
import { isCurrent } from "../../consensus/core/majorities.ts";
import { type ClusterState, comingEpoch, isRetired, type TableRecord, unfitnessOf } from "../../core/cluster-state.ts";
import { leaderNodeOf, type PlacedSlot } from "../../core/slot-changes.ts";
import { isLed } from "../../core/status.ts";
import { hasUnsyncedLeader } from "../../core/synced-logs.ts";
import { changeGroups, commonNodes, type Group, type SlotChange } from "../../core/together.ts";
import { isUnresponsive } from "../../failover/core/witnesses.ts";
import type { WitnessView } from "./drop-witnesses.ts";
import { markReplicas } from "./set-marks.ts";
import { startSet } from "./set-starts.ts";
import { hasElections, wantedModeOf, withSynchrony } from "./table-mode.ts";

export interface SetPlanContext {
  readonly view: WitnessView;
  /** Whether a follower that was dropped may be awaited again (drop-history.ts). */
  readonly mayReturn: (replica: Replica) => boolean;
}

export function planSets(before: ClusterState, context: SetPlanContext): ClusterState {
  let state = before;
  for (const [table, slots] of before.assignments) {
    const record = before.tables.get(table);
    const synchrony = record && chooseSynchrony(before, record, context.view);
    state = withSynchrony(state, table, synchrony);
    if (synchrony === undefined || slots[0]?.consensus !== undefined || slots.every(isFull)) continue;
    const placed = slots.map((slot, index): PlacedSlot => ({ table, index, slot }));
    const open = record?.table.leaders === "Together" ? placed : placed.filter(({ slot }) => !isFull(slot));
    state = changeGroups(state, open, (group) => planGroup(before, group, { ...context, synchrony }));
  }
  return state;
}

/** Whether some slot of a synchronous table has a replica that is not a member. */
export function hasOpenSets({ tables, assignments }: ClusterState): boolean {
  return tables
    .values()
    .some(({ table }) => table.synchrony !== undefined && !assignments.get(table.id)?.every(isFull));
}

function isFull({ replicas }: SlotAssignment): boolean {
  return replicas.every(({ isSetMember }) => isSetMember);
}

function chooseSynchrony(state: ClusterState, record: TableRecord, view: WitnessView): Synchrony | undefined {
  const { id, synchrony } = record.table;
  const wanted = wantedModeOf(record);
  if (wanted === "Asynchronous" || hasElections(state, id)) return undefined;
  if (wanted === "Consistent" || synchrony === "on") return synchrony;
  // A leader that serves in the term of its first members knows that the table is synchronous.
  const hasBegun = (slot: SlotAssignment) => hasSetMembers(slot) && isLed(slot, view) && !hasUnsyncedLeader(slot, view);
  return state.assignments.get(id)?.every(hasBegun) ? "on" : "joining";
}

function planGroup(
  state: ClusterState,
  group: Group,
  context: SetPlanContext & { readonly synchrony: Synchrony },
): SlotChange | undefined {
  const { view, synchrony } = context;
  const leader = leaderNodeOf(group[0].slot);
  if (leader === undefined || view.absences.has(leader) || isBarred(state.settings.leases, leader)) return undefined;
  if (!group.every(({ slot }) => isLed(slot, view) && slot.successor === undefined)) return undefined;
  const isUsable = (node: NodeId) =>
    node !== leader && !isRetired(state, node) && view.isAlive(node) && unfitnessOf(node, view) !== DISK_UNWRITABLE;
  const isReached = (node: NodeId) =>
    !view.absences.has(node) &&
    !view.reportOf(leader)?.peers.some((peer) => peer.node === node && isUnresponsive(peer));
  const listFollowers = (slot: SlotAssignment) =>
    slot.replicas.filter((one) => !one.isLearner && one.id !== leavingOf(slot) && isUsable(one.node));
  const nodes = commonNodes(group, ({ slot }) =>
    listFollowers(slot).filter((one) => isCurrent(slot, one, view) && isReached(one.node) && context.mayReturn(one)),
  );
  // While its table is `joining`, a slot accepts writes and can fail over, so it can wait for a follower that is catching up.
  const expectsFollower = ({ slot }: PlacedSlot) =>
    slot.replicas.some(({ awaitedEpoch }) => awaitedEpoch !== undefined) ||
    (synchrony === "joining" && listFollowers(slot).some(({ node }) => isReached(node)));
  if (nodes.length === 0 && !group.some(expectsFollower))
    return (slot) => (hasSetMembers(slot) ? slot : startSet(slot, view));
  const epoch = comingEpoch(state);
  return (slot) => markReplicas(slot, (one) => (nodes.includes(one.node) && !isMarked(one) ? epoch : undefined));
}
