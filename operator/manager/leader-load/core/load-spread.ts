/**
 * Balances leaders by load (docs/decisions/0021-who-leads.md#leaders-by-load). Pure.
 * It keeps the nodes' load history, decides when a balancing step is due, and starts the step's hand-overs.
 * Only the record of those hand-overs, `settings.loadMarks`, is stored for the next manager.
 * Invariant: a step starts only after the same set of nodes has been fit to lead, and has reported its load, for WINDOW_MS.
 */

import { present } from "../../../../node/base/assert.ts";
import type { NodeId, ReplicaId, TableId } from "../../../../node/meta/ids.ts";
import type { ThreadReport } from "../../../../node/meta/reports/thread-report.ts";
import { type ClusterState, placementOf } from "../../core/cluster-state.ts";
import { changeSlots, findSlots, leaderNodeOf, type PlacedSlot } from "../../core/slot-changes.ts";
import { areTogether, commonNodes, handingTo, nodeOf, wantsTogether } from "../../core/together.ts";
import type { FailoverView } from "../../failover/core/failover.ts";
import { Takers } from "../../failover/core/hand-overs.ts";
import { hasStalled, type LoadGuard, listSteadyNodes } from "../../failover/core/leader-spread.ts";
import { LoadHistory, READING_MS, WINDOW_MS } from "./load-history.ts";
import { indexMarks, isHeld, isOld, keyOfUnit, type LoadMark, MAX_MARKS, type UnitId } from "./load-marks.ts";
import { BUSY_PERCENT, chooseLoadStep, type LoadedUnit } from "./load-step.ts";

/** The pause between two balancing steps. The nodes' load averages need about this long to reflect a step. */
const STEP_PAUSE_MS = 60_000;
/** A slot or table with less load than this counts as idle, and balancing by slot count may hand it to any node. */
const IDLE_PERCENT = 0.2;
/**
 * A hand-over that evens out slot counts must not make the receiving node busier than the giving node was.
 * That rule is waived while the receiver's load stays within this percentage of a thread.
 */
const CALM_PERCENT = BUSY_PERCENT / 2;

export interface LoadView extends FailoverView {
  readonly wallMs: number;
  /** The node's last report on the load of its command thread. */
  threadOf(node: NodeId): ThreadReport | undefined;
  /** Whether the replica is excluded from hand-overs, both as leader and as successor. */
  isLeftAlone(replica: ReplicaId): boolean;
}

/**
 * What a load history is kept for. A `UnitId` names a slot or a `Together` table.
 * `{ node }` stands for the combined load of that node's slots that are too idle to be reported one by one.
 */
type Subject = UnitId | { readonly node: NodeId };

interface KnownUnit extends LoadedUnit {
  readonly subject: Subject;
}

export class LoadSpread {
  #history = new LoadHistory();
  /** Maps each key of `#history` to the slot, table or node whose load it records. */
  #subjects = new Map<string, Subject>();
  #readMs = Number.NEGATIVE_INFINITY;
  /** The units of the last step, and the last time at which their hand-overs were still in progress. */
  #stepped: { readonly units: readonly UnitId[]; atMs: number } = { units: [], atMs: Number.NEGATIVE_INFINITY };
  /** `key` identifies the set of nodes that take part in balancing. `sinceMs` is when that set last changed. */
  #members = { key: "", sinceMs: 0 };

  /**
   * Records the nodes' loads, and starts load-based hand-overs if a balancing step is due.
   * Call this on every planning pass, once all live nodes have reported.
   */
  plan(state: ClusterState, view: LoadView): ClusterState {
    if (!isSpreadByLoad(state)) {
      this.#history = new LoadHistory();
      this.#subjects.clear();
      this.#members = { key: "", sinceMs: view.nowMs };
      return withMarks(state, []);
    }
    if (this.#stepped.units.some((unit) => comingLeaderOf(state, unit) !== leaderOf(state, unit)))
      this.#stepped.atMs = view.nowMs;
    const sinceReadMs = view.nowMs - this.#readMs;
    if (sinceReadMs < READING_MS) return state;
    this.#readMs = view.nowMs;
    const takers = new Takers(state, view);
    // Balancing starts only after the set of `nodes` has been stable for WINDOW_MS.
    // Slow peer links are common, and must not restart that wait. So use `takers.willing`, which keeps a node with a slow link.
    const nodes = listSteadyNodes(state, takers.willing, view).filter(
      (node) => view.threadOf(node)?.led !== undefined && !hasStalled(node, view),
    );
    const key = nodes.toSorted().join();
    if (key !== this.#members.key || sinceReadMs > WINDOW_MS) this.#members = { key, sinceMs: view.nowMs };
    if (!this.#read(state, view) || view.nowMs - this.#members.sinceMs < WINDOW_MS) return state;
    const pruned = this.#prune(state, view.wallMs);
    const isWaiting =
      view.nowMs - this.#stepped.atMs < STEP_PAUSE_MS ||
      !mayStepByLoad(state) ||
      findSlots(state, ({ successor }) => successor !== undefined).length > 0;
    return isWaiting ? pruned : this.#step(pruned, view, { nodes, takers });
  }

  /**
   * Leaders are balanced by slot count as well as by load. The returned guard keeps the first from working against the second.
   * It vetoes a hand-over that would undo a load-based hand-over, or that would unbalance the load.
   */
  guardOf(state: ClusterState): LoadGuard | undefined {
    if (!isSpreadByLoad(state)) return undefined;
    const marks = indexMarks(state.settings.loadMarks);
    if (marks.size + this.#subjects.size === 0) return undefined;
    let loads: Map<NodeId | undefined, number> | undefined;
    const loadOf = (node: NodeId) => {
      loads ??= this.#sumLoads(state);
      return loads.get(node) ?? 0;
    };
    return {
      allows: (unit, from, to) => {
        const key = keyOfUnit(unit);
        if (marks.get(key)?.to === from) return false;
        const percent = this.#history.recentPercentOf(key);
        return percent < IDLE_PERCENT || loadOf(to) + percent <= Math.max(loadOf(from), CALM_PERCENT);
      },
      note: (unit, from, to) => {
        const percent = this.#history.recentPercentOf(keyOfUnit(unit));
        const [left, added] = [loadOf(from) - percent, loadOf(to) + percent];
        loads?.set(from, left).set(to, added);
      },
    };
  }

  #sumLoads(state: ClusterState): Map<NodeId | undefined, number> {
    const loads = new Map<NodeId | undefined, number>();
    for (const [key, subject] of this.#subjects) {
      const node = comingLeaderOf(state, subject);
      loads.set(node, (loads.get(node) ?? 0) + this.#history.recentPercentOf(key));
    }
    return loads;
  }

  /** Adds the nodes' current loads to the history. Returns true if that completes a sample. */
  #read(state: ClusterState, view: LoadView): boolean {
    const reportOf = (node: NodeId | undefined) => (node && view.isAlive(node) ? view.threadOf(node)?.led : undefined);
    const percents = new Map<string, number>();
    const note = (key: string, subject: Subject, percent: number) => {
      this.#subjects.set(key, subject);
      percents.set(key, percent);
    };
    for (const node of state.nodes.keys()) {
      const { percent: total = 0, slots = [] } = reportOf(node) ?? {};
      let rest = total;
      for (const [table, slot, percent] of slots) {
        const unit = unitOf(state, table, slot);
        if (leaderOf(state, unit) === node) note(keyOfUnit(unit), unit, percent);
        rest -= percent;
      }
      if (rest >= IDLE_PERCENT) note(node, { node }, rest);
    }
    for (const [key, subject] of this.#subjects) if (!exists(state, subject)) this.#history.forget(key);
    const isComplete = this.#history.read(percents, (key) => {
      const leader = leaderOf(state, present(this.#subjects.get(key), "the subject of a load"));
      return reportOf(leader) && leader;
    });
    if (isComplete) {
      const subjects = this.#subjects;
      this.#subjects = new Map(this.#history.keys().map((key) => [key, present(subjects.get(key), "a subject")]));
    }
    return isComplete;
  }

  #prune(state: ClusterState, wallMs: number): ClusterState {
    const isInEffect = (mark: LoadMark) =>
      leaderOf(state, mark) === mark.to && this.#history.recentPercentOf(keyOfUnit(mark)) >= IDLE_PERCENT;
    const marks = state.settings.loadMarks ?? [];
    const kept = marks.filter((mark) => exists(state, mark) && (!isOld(mark, wallMs) || isInEffect(mark)));
    return kept.length === marks.length ? state : withMarks(state, kept);
  }

  #step(state: ClusterState, view: LoadView, { nodes, takers }: { nodes: NodeId[]; takers: Takers }): ClusterState {
    const marks = indexMarks(state.settings.loadMarks);
    const units = [...this.#subjects].flatMap(([key, subject]): KnownUnit[] => {
      const node = leaderOf(state, subject);
      return node === undefined ? [] : [{ subject, node, samples: this.#history.samplesOf(key) }];
    });
    const step = chooseLoadStep({
      units,
      threadPercents: new Map(nodes.map((node) => [node, view.threadOf(node)?.busyPercent ?? 0])),
      takersOf: ({ subject, node }) => {
        if (!("table" in subject) || isHeld(marks.get(keyOfUnit(subject)), node, view.wallMs)) return [];
        const placed = slotsOf(state, subject);
        const isFree = ({ slot }: PlacedSlot) =>
          slot.move === undefined &&
          !slot.replicas.slice(slot.leader, slot.leader + 1).some(({ id }) => view.isLeftAlone(id));
        if (!placed.every(isFree) || !areTogether(placed.map(({ slot }) => slot))) return [];
        return commonNodes(placed, ({ slot }) => takers.of(slot).filter(({ id }) => !view.isLeftAlone(id)));
      },
    });
    if (step.length === 0) return state;
    const added = step.map(({ unit, to, percent, fromPercent, toPercent }): LoadMark => {
      const id = unit.subject as UnitId;
      const count = (marks.get(keyOfUnit(id))?.count ?? 0) + 1;
      const percents: LoadMark["percents"] = [Math.round(percent), Math.round(fromPercent), Math.round(toPercent)];
      return { ...id, from: unit.node, to, atMs: Math.round(view.wallMs), count, percents };
    });
    this.#stepped = { units: added, atMs: view.nowMs };
    const replaced = indexMarks(added);
    const others = [...marks].flatMap(([key, mark]) => (replaced.has(key) ? [] : mark));
    return added.reduce(
      (next, mark) => changeSlots(next, slotsOf(next, mark), ({ slot }) => handingTo(mark.to)(slot)),
      withMarks(state, [...others, ...added].slice(-MAX_MARKS)),
    );
  }
}

/**
 * Returns a function that checks whether a node leads a slot as the result of a load-based hand-over.
 * The move planner avoids moving such a replica.
 */
export function findPlacedLeaders(state: ClusterState): (table: TableId, slot: number, node: NodeId) => boolean {
  const marks = indexMarks(state.settings.loadMarks);
  return (table, slot, node) => {
    const mark = marks.size === 0 ? undefined : marks.get(keyOfUnit(unitOf(state, table, slot)));
    return mark?.to === node && comingLeaderOf(state, mark) === node;
  };
}

/** Whether the settings allow load-based hand-overs now. */
export function mayStepByLoad(state: ClusterState): boolean {
  return isSpreadByLoad(state) && state.settings.moves?.wish !== "cancel";
}

function isSpreadByLoad({ settings }: ClusterState): boolean {
  return placementOf(settings).rebalance === "Automatic";
}

function withMarks(state: ClusterState, marks: readonly LoadMark[]): ClusterState {
  const { loadMarks: before, ...settings } = state.settings;
  if (marks.length > 0) return { ...state, settings: { ...settings, loadMarks: [...marks] } };
  return before === undefined ? state : { ...state, settings };
}

function unitOf(state: ClusterState, table: TableId, slot: number): UnitId {
  return wantsTogether(state, table) ? { table } : { table, slot };
}

/**
 * Whether `subject`, the node, slot or table whose load is tracked, still exists.
 * Load is tracked by slot in a `Spread` table, and as a whole in a `Together` table.
 * So when a table switches between the two, its former subjects no longer exist.
 */
function exists(state: ClusterState, subject: Subject): boolean {
  if (!("table" in subject)) return (state.nodes.get(subject.node)?.node.state ?? "retired") !== "retired";
  return state.assignments.has(subject.table) && wantsTogether(state, subject.table) === (subject.slot === undefined);
}

function slotsOf(state: ClusterState, { table, slot: only }: UnitId): PlacedSlot[] {
  const slots = state.assignments.get(table) ?? [];
  if (only === undefined) return slots.map((slot, index) => ({ table, index, slot }));
  return slots.slice(only, only + 1).map((slot) => ({ table, index: only, slot }));
}

/**
 * Returns the node that carries the load of `subject`. For a slot, that is its leader.
 * For a `Together` table, it is the leader of the first slot. For a node, it is the node itself.
 */
function leaderOf(state: ClusterState, subject: Subject): NodeId | undefined {
  if (!("table" in subject)) return subject.node;
  const slot = state.assignments.get(subject.table)?.[subject.slot ?? 0];
  return slot && leaderNodeOf(slot);
}

/** Like `leaderOf`, but returns the successor if the slot or table is being handed over. */
function comingLeaderOf(state: ClusterState, subject: Subject): NodeId | undefined {
  const slot = "table" in subject ? state.assignments.get(subject.table)?.[subject.slot ?? 0] : undefined;
  return (slot && nodeOf(slot, slot.successor)) ?? leaderOf(state, subject);
}
