/**
 * Decides, for each node, whether scaling out would reduce its disk usage and the load on its command thread. Pure.
 * Every replica counts with its slot's full size and load, because a follower stores and executes the same writes as its leader.
 */

import type { NodePressure, ReliefBlocker, ReliefBlockerKind } from "../../../../node/meta/api/pressure-api.ts";
import type { NodeId, TableId } from "../../../../node/meta/ids.ts";
import { findThreadPercent, type ThreadReport } from "../../../../node/meta/reports/thread-report.ts";
import { type ClusterState, type TableRecord, usableNodes } from "../../core/cluster-state.ts";
import { wantedReplicas } from "../../core/plan.ts";
import { isAllowed } from "../../core/table-nodes.ts";
import type { SlotLoads } from "../../moves/core/move-layout.ts";

/**
 * If more than this fraction of a node's load cannot move elsewhere, the manager reports that adding nodes would not help it.
 * The limit is above 1/2, so that moving one of two equal slots still counts as help.
 */
const MAX_STAYING_SHARE = 2 / 3;
/** The replica count of a table whose spec sets none, once the cluster has a second node. */
const DEFAULT_REPLICAS = 2;

export interface PressureView {
  /** The load reports of the nodes whose command thread counts as busy. */
  readonly busy: ReadonlyMap<NodeId, ThreadReport>;
  loadsOf(table: TableId): SlotLoads | undefined;
}

/** The sum and the maximum of one metric (bytes or commands) over a node's slots of one table. */
interface Tally {
  sum: number;
  largest: number;
  largestSlot: number;
}

interface Holding {
  readonly record: TableRecord;
  /** The reason why this table's replicas would stay on the node even if nodes were added. Undefined if they could move. */
  readonly tie: ReliefBlockerKind | undefined;
  readonly leaders: ReadonlySet<NodeId>;
  readonly bytes: Tally;
  readonly ops: Tally;
}

/** A part of a node's load that cannot be spread over several nodes, such as one slot or a `Together` table. */
interface LoadUnit extends ReliefBlocker {
  readonly kind: ReliefBlockerKind;
  readonly weight: number;
  /**
   * Whether this load would stay on its node however many nodes were added.
   * `findBlocker` assumes that after a scale-out, a node keeps all such loads and the largest of its other loads.
   */
  readonly isTied: boolean;
}

/**
 * Reports whether scaling out would help the nodes. The result lists two kinds of node:
 * - nodes with a busy command thread, with the verdict on whether more nodes would take load off it;
 * - nodes whose disk usage more nodes would not reduce, with the reason.
 */
export function judgePressure(state: ClusterState, view: PressureView): NodePressure[] {
  const holdings = listHoldings(state, view);
  return usableNodes(state).flatMap(({ id, name }) => {
    const held = holdings.get(id) ?? [];
    const diskBlocker = findDiskBlocker(held);
    const report = view.busy.get(id);
    const thread = report && judgeThread(held, report, view);
    return diskBlocker || thread ? { node: name, ...thread, ...(diskBlocker && { diskBlocker }) } : [];
  });
}

function listHoldings(state: ClusterState, view: PressureView): Map<NodeId, Holding[]> {
  const nodes = usableNodes(state);
  const holdings = new Map<NodeId, Holding[]>();
  for (const [id, record] of state.tables) {
    const tie = findTie(record, nodes.filter((node) => isAllowed(record, node)).length);
    const loads = view.loadsOf(id);
    const leaders = new Set<NodeId>();
    const byNode = new Map<NodeId, Holding>();
    state.assignments.get(id)?.forEach(({ replicas, leader }, slot) => {
      for (const [index, { node }] of replicas.entries()) {
        if (index === leader) leaders.add(node);
        const held = byNode.get(node) ?? { record, tie, leaders, bytes: emptyTally(), ops: emptyTally() };
        byNode.set(node, held);
        count(held.bytes, slot, loads?.bytes[slot]);
        count(held.ops, slot, loads?.opsPerSecond[slot]);
      }
    });
    for (const [node, held] of byNode) holdings.getOrInsert(node, []).push(held);
  }
  return holdings;
}

function findTie(record: TableRecord, allowedCount: number): ReliefBlockerKind | undefined {
  if (record.spec.placement?.nodes?.length) return "Placement";
  return wantedReplicas(record, DEFAULT_REPLICAS) > allowedCount ? "Everywhere" : undefined;
}

function emptyTally(): Tally {
  return { sum: 0, largest: 0, largestSlot: 0 };
}

/**
 * Adds a slot's size or command rate, `figure`, to the tally.
 * It adds 1 extra, so that slots without a measurement still have a weight.
 */
function count(tally: Tally, slot: number, figure = 0): void {
  const weight = figure + 1;
  tally.sum += weight;
  if (weight <= tally.largest) return;
  tally.largest = weight;
  tally.largestSlot = slot;
}

/**
 * Returns the reason why adding nodes would not free this node's disk, or undefined if it would.
 * A `Together` table can move only as a whole, so moving it helps only if the disk holds other tables too.
 */
function findDiskBlocker(held: readonly Holding[]): ReliefBlocker | undefined {
  const units = held.map((one) => unitOf(one, one.bytes, one.bytes.sum));
  return findBlocker(units, sumOf(held.map(({ bytes }) => bytes.sum)));
}

/**
 * Judges whether scaling out would help a node whose command thread is busy.
 * Returns the thread's load, and a `threadBlocker` if more nodes would not lower it.
 * Returns undefined if none of the node's tables causes the load.
 */
function judgeThread(
  held: readonly Holding[],
  report: ThreadReport,
  { busy }: PressureView,
): Pick<NodePressure, "busyPercent" | "threadBlocker"> | undefined {
  const percentOf = ({ record }: Holding) => findThreadPercent(report, record.table.id) ?? 0;
  const working = held.filter((one) => percentOf(one) > 0).sort((a, b) => percentOf(b) - percentOf(a));
  if (working.length === 0) return undefined;
  const units = working
    .map((one) => unitOf(one, one.ops, percentOf(one)))
    .map((unit) => (unit.kind === "Together" ? { ...unit, isTied: true } : unit));
  const main = working.find((_, index) => units[index]?.kind === "OneSlot");
  const isUneven = main && 2 * [...main.leaders].filter((node) => busy.has(node)).length <= main.leaders.size;
  const threadBlocker =
    findBlocker(units, sumOf(working.map(percentOf))) ??
    (isUneven ? { kind: "FewBusy", table: main.record.table.name } : undefined);
  return { busyPercent: report.busyPercent, ...(threadBlocker && { threadBlocker }) };
}

/**
 * Returns the largest piece of a table's load on this node that more nodes could not divide.
 * That is normally the heaviest slot. It is the whole load if the table is `Together`, or if its replicas cannot move.
 * @param weight the table's total load on the node.
 */
function unitOf({ record, tie }: Holding, tally: Tally, weight: number): LoadUnit {
  const { name: table, leaders } = record.table;
  if (leaders === "Together") return { kind: "Together", table, weight, isTied: tie !== undefined };
  if (tie !== undefined) return { kind: tie, table, weight, isTied: true };
  const slot = tally.largestSlot;
  return { kind: "OneSlot", table, slot, weight: (weight * tally.largest) / tally.sum, isTied: false };
}

function findBlocker(units: readonly LoadUnit[], totalWeight: number): ReliefBlocker | undefined {
  const sorted = units.toSorted((a, b) => b.weight - a.weight);
  const largestFree = sorted.find(({ isTied }) => !isTied);
  const staying = sorted.filter((unit) => unit.isTied || unit === largestFree);
  const [first] = staying;
  if (!first || sumOf(staying.map(({ weight }) => weight)) <= MAX_STAYING_SHARE * totalWeight) return undefined;
  return { kind: first.kind, table: first.table, ...(first.slot !== undefined && { slot: first.slot }) };
}

function sumOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0);
}
