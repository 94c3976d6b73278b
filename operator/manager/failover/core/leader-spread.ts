/**
 * Spreads leaders evenly over the fit nodes by hand-overs: within each table first, then over all tables. Pure.
 * Invariant: each hand-over makes a table more even, or leaves it as even and makes the whole more so. So the spreading ends,
 * and a cluster that is even is left alone.
 */

import type { NodeId, ReplicaId, TableId } from "../../../../node/meta/ids.ts";
import { FIT } from "../../../../node/meta/reports/fitness.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { type ClusterState, unfitnessOf } from "../../core/cluster-state.ts";
import { changeSlots, leaderNodeOf, type PlacedSlot } from "../../core/slot-changes.ts";
import { commonNodes, handingTo, haveSameNodes, wantsTogether } from "../../core/together.ts";
import type { FailoverView } from "./failover.ts";
import { Takers } from "./hand-overs.ts";

/** A node is handed its share once it has been ready for so long, so that one which keeps failing takes no slots with it. */
export const STEADY_MS = 10_000;

type Counts = Map<NodeId | undefined, number>;

/** @param isLeftAlone says of a replica that it neither gives its slot nor takes it. */
export function spreadLeaders(
  state: ClusterState,
  isLeftAlone: (replica: ReplicaId) => boolean,
  view: FailoverView,
): ClusterState {
  const takers = new Takers(state, view);
  const isSteady = (node: NodeId) => view.nowMs - (view.reportOf(node)?.readySinceMs ?? view.nowMs) >= STEADY_MS;
  const nodes = [...takers.nodes].filter(
    (node) => state.nodes.get(node)?.node.state === "active" && isSteady(node) && unfitnessOf(node, view) === FIT,
  );
  const tables = [...state.assignments].map(([table, slots]) => ({ table, slots, counts: countLeaders(slots) }));
  const totals: Counts = new Map(
    nodes.map((node) => [node, tables.reduce((sum, { counts }) => sum + (counts.get(node) ?? 0), 0)]),
  );
  const chosen: PlacedSlot[] = [];
  for (const { table, slots, counts } of tables) {
    if (wantsTogether(state, table)) {
      chosen.push(...leadTogether({ table, slots, counts }, { totals, takers, isLeftAlone, view }));
      continue;
    }
    if (spanOf(counts, nodes) < 2 && spanOf(totals, nodes) < 2) continue;
    const taken = new Set<number>();
    // A slot's first replica led it when it was placed. Going back to those keeps the ranges of CLUSTER SLOTS whole.
    for (const isFirstOnly of [true, false]) {
      for (const [index, slot] of slots.entries()) {
        const from = slot.replicas[slot.leader];
        if (from === undefined || slot.move || !totals.has(from.node) || taken.has(index) || isLeftAlone(from.id))
          continue;
        const isWanted = (to: Replica) =>
          totals.has(to.node) && !isLeftAlone(to.id) && (!isFirstOnly || to === slot.replicas[0]);
        const gain = (within: Counts, to: Replica) => (within.get(from.node) ?? 0) - (within.get(to.node) ?? 0);
        const isGain = (to: Replica) => gain(counts, to) >= (gain(totals, to) >= 2 ? 1 : 2);
        if (!slot.replicas.some((to) => isWanted(to) && isGain(to))) continue;
        const [to] = takers
          .of(slot)
          .filter(isWanted)
          .toSorted((a, b) => gain(counts, b) - gain(counts, a) || gain(totals, b) - gain(totals, a));
        if (to === undefined || !isGain(to)) continue;
        for (const within of [counts, totals]) add(add(within, from.node, -1), to.node, 1);
        taken.add(index);
        chosen.push({ table, index, slot: { ...slot, successor: to.id } });
      }
    }
  }
  return changeSlots(state, chosen, ({ slot }) => ({ ...slot }));
}

/** Gathers the leaders of a table whose slots have the same nodes, or hands all of them to a node that leads far less. */
function leadTogether(
  {
    table,
    slots,
    counts,
  }: { readonly table: TableId; readonly slots: readonly SlotAssignment[]; readonly counts: Counts },
  {
    totals,
    takers,
    isLeftAlone,
    view,
  }: {
    readonly totals: Counts;
    readonly takers: Takers;
    readonly isLeftAlone: (replica: ReplicaId) => boolean;
    readonly view: FailoverView;
  },
): PlacedSlot[] {
  if (!haveSameNodes(slots) || slots.some(({ move, successor }) => move ?? successor)) return [];
  const placed = slots.map((slot, index) => ({ table, index, slot }));
  const othersOf = (node: NodeId | undefined) =>
    (totals.get(node) ?? Number.MAX_SAFE_INTEGER) - (counts.get(node) ?? 0);
  const [to] = commonNodes(placed, ({ slot }) => [
    ...takers.of(slot),
    ...slot.replicas.slice(slot.leader, slot.leader + 1),
  ])
    .filter((node) => takers.nodes.has(node))
    .toSorted((a, b) => unfitnessOf(a, view) - unfitnessOf(b, view) || othersOf(a) - othersOf(b));
  if (to === undefined) return [];
  if (counts.size === 1) {
    const [from] = counts.keys();
    const isGain = totals.has(from) && othersOf(from) - othersOf(to) > slots.length / 2;
    if (!isGain || slots.some(({ replicas }) => replicas.some(({ id }) => isLeftAlone(id)))) return [];
  }
  for (const [node, count] of counts) if (totals.has(node)) add(totals, node, -count);
  if (totals.has(to)) add(totals, to, slots.length);
  return placed
    .filter(({ slot }) => leaderNodeOf(slot) !== to)
    .map((one) => ({ ...one, slot: handingTo(to)(one.slot) }));
}

/** A slot that is being handed over counts for its successor. */
function countLeaders(slots: readonly SlotAssignment[]): Counts {
  const counts: Counts = new Map();
  for (const slot of slots)
    add(counts, slot.replicas.find(({ id }) => id === slot.successor)?.node ?? leaderNodeOf(slot), 1);
  return counts;
}

function add(counts: Counts, node: NodeId | undefined, change: number): Counts {
  return counts.set(node, (counts.get(node) ?? 0) + change);
}

function spanOf(counts: Counts, nodes: readonly NodeId[]): number {
  const all = nodes.map((node) => counts.get(node) ?? 0);
  return Math.max(...all) - Math.min(...all);
}
