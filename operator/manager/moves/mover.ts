/**
 * Moves replicas between nodes. It runs the pure move planner, starts the planned moves, and reports their progress.
 * Its in-memory state is lost when another manager takes over. Whatever the next manager needs is stored in the metadata.
 */

import type { Clock } from "../../../node/base/clock.ts";
import type { Logger } from "../../../node/base/log.ts";
import type { HeartbeatRequest } from "../../../node/meta/api/manager-api.ts";
import type { MoveSummary } from "../../../node/meta/api/moves-api.ts";
import type { NodeId, TableId } from "../../../node/meta/ids.ts";
import type { TopologyNode } from "../../../node/meta/topology/topology.ts";
import type { BackupBook } from "../backup/backup-book.ts";
import type { VoterGate } from "../consensus/core/voter-gate.ts";
import { type ClusterState, usableNodes, withMoves } from "../core/cluster-state.ts";
import { PLACEMENT_WAIT_MS } from "../core/plan.ts";
import { type DiskView, diskBytesOf } from "../core/room-ledger.ts";
import type { FailoverView } from "../failover/core/failover.ts";
import { Takers } from "../failover/core/hand-overs.ts";
import type { Warmings } from "../failover/warmings.ts";
import type { HeartbeatBook } from "../heartbeats.ts";
import { findPlacedLeaders } from "../leader-load/core/load-spread.ts";
import { bookRooms } from "./core/disk-rooms.ts";
import { holdMoves } from "./core/held-moves.ts";
import { holdingsOf } from "./core/holdings.ts";
import type { MoveView, SlotLoads } from "./core/move-layout.ts";
import { beginMoves } from "./core/move-marks.ts";
import { chooseStarts, explainWaits } from "./core/move-starts.ts";
import { type MovePlan, planMoves } from "./core/plan-moves.ts";
import type { PlannedMove } from "./core/table-balance.ts";
import { FailedMoves } from "./failed-moves.ts";
import { MachineBook } from "./machine-book.ts";
import { MoveProgress } from "./progress.ts";
import { RelocationPause } from "./relocation-pause.ts";
import { RunningMoves } from "./running-moves.ts";
import { SlotLoadBook } from "./slot-load-book.ts";

export interface MoverDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly heartbeats: HeartbeatBook;
  readonly backups: Pick<BackupBook, "findStallMs">;
  readonly warmings: Warmings;
  readonly viewOf: (state: ClusterState) => FailoverView;
  readonly gateOf: (committed: ClusterState) => VoterGate;
}

/** Moves leave this fraction of a node's disk free, so that its existing data can grow. */
const SPARE_SHARE = 0.1;
/** How long rebalancing leaves a slot alone after a user has moved it. */
const PINNED_MS = 60 * 60 * 1000;
/**
 * A running node stops being a target for moves once it has been unable to lead slots for this long.
 * The delay allows for a node that is just starting.
 */
const UNFIT_MS = 30_000;
const MAX_BLOCKERS = 20;

export class Mover {
  /** The summary of the last planning pass. Undefined while moves cannot be planned. */
  summary: MoveSummary | undefined;
  readonly failed = new FailedMoves();
  readonly machines = new MachineBook();
  readonly progress: MoveProgress;
  readonly running: RunningMoves;
  readonly #deps: MoverDeps;
  readonly #loads = new SlotLoadBook();
  readonly #relocation = new RelocationPause();
  readonly #pinnedMs = new Map<string, number>();
  #unfitMs = new Map<NodeId, number>();
  /**
   * Times how long the running nodes have differed from `spec.nodes`.
   * `key` identifies the difference, and `sinceMs` is its start.
   */
  #unsettled = { key: "", sinceMs: 0 };

  constructor(deps: MoverDeps) {
    this.#deps = deps;
    this.progress = new MoveProgress({ ...deps, loads: this.#loads });
    this.running = new RunningMoves({
      electedMs: deps.clock.monotonicMs(),
      progress: this.progress,
      warmings: deps.warmings,
      backups: deps.backups,
      isFull: (node) => deps.heartbeats.of(node)?.load?.roomBytes === 0,
      onFailed: (move) => {
        deps.logger.warn({ ...move }, "a move failed and was rolled back");
        this.failed.add(move, this.#roomOf(move.to) + diskBytesOf(this.#loads.of(move.table), move.slot));
      },
    });
  }

  /** Records a heartbeat. Returns true if a copy has finished, so that the next move could start. */
  noteHeartbeat(request: HeartbeatRequest, nowMs: number): boolean {
    this.machines.note(request);
    this.#loads.note(request, nowMs);
    return this.progress.note(request);
  }

  /** The slots' sizes and averaged loads, which the move planner uses. */
  loadsOf(table: TableId): SlotLoads | undefined {
    return this.#loads.of(table);
  }

  /** The slots' sizes and loads as of the last planning pass, without averaging. */
  latestLoadsOf(table: TableId): SlotLoads | undefined {
    return this.#loads.latestOf(table);
  }

  pin(table: TableId, slot: number): void {
    this.#pinnedMs.set(`${table}/${slot}`, this.#deps.clock.monotonicMs());
  }

  /** Forgets failed moves and pinned slots, at a user's request, so that all moves are tried again. */
  forget(): void {
    this.failed.clear();
    this.#pinnedMs.clear();
  }

  viewOf(state: ClusterState): FailoverView & MoveView {
    const view = this.#deps.viewOf(state);
    const isPlacedLeader = findPlacedLeaders(this.#deps.warmings.foresee(state));
    return {
      ...view,
      isUp: (node) => view.isAlive(node) && !view.isAbsent(node),
      ...this.#bookRooms(state),
      loadsOf: (table) => this.#loads.of(table),
      isExcludedTarget: (table, slot, to) =>
        this.failed.isExcludedTarget(table, slot, to) || view.nowMs - (this.#unfitMs.get(to) ?? view.nowMs) >= UNFIT_MS,
      isPinned: (table, slot, node) =>
        (this.#pinnedMs.size > 0 && this.#pinnedMs.has(`${table}/${slot}`)) || isPlacedLeader(table, slot, node),
    };
  }

  /**
   * The view of disk space that is used to add missing replicas.
   * Free space is computed lazily, because most plans add no replica.
   */
  disksOf(committed: ClusterState): DiskView {
    let rooms: Pick<DiskView, "roomOf"> | undefined;
    const book = () => {
      this.#loads.read(committed);
      rooms ??= this.#bookRooms(committed);
      return rooms;
    };
    return {
      roomOf: (node) => book().roomOf(node),
      loadsOf: (table) => {
        this.#loads.read(committed);
        return this.#loads.of(table);
      },
    };
  }

  /** How many bytes may be copied to the node, according to its last heartbeat. Infinity if unknown. */
  #roomOf(node: NodeId): number {
    const load = this.#deps.heartbeats.of(node)?.load;
    return load?.copyRoomBytes ?? load?.roomBytes ?? Number.POSITIVE_INFINITY;
  }

  #bookRooms(state: ClusterState): Pick<MoveView, "roomOf" | "overflowsOf"> {
    return bookRooms(state, {
      freeBytesOf: (node) => {
        const diskBytes = this.#deps.heartbeats.of(node)?.load?.diskBytes ?? 0;
        return (1 - SPARE_SHARE) * this.#roomOf(node) - SPARE_SHARE * diskBytes;
      },
      missingBytesOf: (placed, replica) => {
        const share = diskBytesOf(this.#loads.of(placed.table), placed.index) / (this.progress.bytesOf(placed) || 1);
        return share * this.progress.missingBytesOf(placed, replica);
      },
    });
  }

  /**
   * Advances the running moves, starts new moves, and updates `summary`.
   * @param planned `committed` with the changes of earlier planners.
   * @param isSettled whether all live nodes have reported.
   */
  plan(committed: ClusterState, planned: ClusterState, isSettled: boolean): ClusterState {
    this.summary = undefined;
    if (planned.settings.leases === undefined || !isSettled) return planned;
    this.#loads.read(committed);
    const view = this.viewOf(planned);
    this.failed.forgetOld(planned, view.nowMs, (node) => this.#roomOf(node));
    for (const [key, ms] of this.#pinnedMs) if (view.nowMs - ms >= PINNED_MS) this.#pinnedMs.delete(key);
    const takers = new Takers(planned, view).nodes;
    const unfit = planned.nodes.keys().filter((node) => view.isUp(node) && !takers.has(node));
    this.#unfitMs = new Map(unfit.map((node) => [node, this.#unfitMs.get(node) ?? view.nowMs]));
    this.progress.watch(committed, view);
    this.running.watch(committed, view);
    const state = this.running.advance(planned, view, this.#deps.gateOf(committed));
    // A slot whose successor is being warmed starts no move, just like a slot that is being handed over.
    const foreseen = this.#deps.warmings.foresee(state);
    const plan = planMoves(foreseen, view);
    const { due, obstacles: holds } = holdMoves(state, plan.moves);
    const isPaused = this.#relocation.isPaused(state, plan.moves, view);
    const isDeferring = (this.#expectsNodes(state, view) || isPaused) && state.settings.moves?.wish !== "rebalance";
    const isUrgent = ({ isNeeded, isSeparating }: PlannedMove) => isNeeded && !(isSeparating && isPaused);
    const starts = new Set(chooseStarts(foreseen, isDeferring ? due.filter(isUrgent) : due, view));
    const pending = due.filter((move) => !starts.has(move));
    return this.#summarize(beginMoves(state, [...starts]), { ...plan, pending, holds }, view);
  }

  /** Whether nodes are about to join or leave. Rebalancing before that would move replicas twice. */
  #expectsNodes(state: ClusterState, view: FailoverView & MoveView): boolean {
    const nodes = usableNodes(state);
    const upCount = nodes.filter(({ id }) => view.isUp(id) && this.#deps.heartbeats.of(id)?.isReady).length;
    const wantedCount = state.settings.desired?.spec.nodes ?? nodes.length;
    const drainingCount = [...state.nodes.values()].filter(({ node }) => node.state === "draining").length;
    const isAsWanted = upCount === nodes.length && upCount <= wantedCount && wantedCount <= upCount + drainingCount;
    const key = isAsWanted ? "" : `${nodes.length} of ${wantedCount}`;
    if (key !== this.#unsettled.key) this.#unsettled = { key, sinceMs: view.nowMs };
    return !isAsWanted && view.nowMs - this.#unsettled.sinceMs < PLACEMENT_WAIT_MS;
  }

  /** Updates `summary`. Returns the state with the total number of moves, from which the progress percentage is computed. */
  #summarize(
    state: ClusterState,
    plan: MovePlan & { readonly pending: readonly PlannedMove[]; readonly holds: MovePlan["obstacles"] },
    view: FailoverView & MoveView,
  ): ClusterState {
    const { count: running, missingBytes, missingShare } = this.progress.measure(state);
    const pending = plan.pending.reduce((sum, { slotCount }) => sum + slotCount, 0);
    const bytes = plan.pending.reduce((sum, move) => sum + move.bytes, missingBytes);
    const left = pending + missingShare;
    const { wish, total: before = 0 } = state.settings.moves ?? {};
    const total = running + pending === 0 ? undefined : Math.max(before, running + pending);
    // Do not report the cluster as balanced while a new, empty node is joining.
    // The plan can be empty then, because moves to that node are planned only after its peers have connected to it.
    const isJoining = ({ id }: TopologyNode) =>
      view.isAlive(id) && !view.isUp(id) && holdingsOf(state, id).length === 0;
    const isBalanced = running + plan.moves.length === 0 && !usableNodes(state).some(isJoining);
    const obstacles = [
      ...plan.holds,
      ...this.failed.explain(state),
      ...this.progress.explainFailures(state),
      ...plan.obstacles,
      ...explainWaits(state, plan.pending, view),
      ...this.running.explainOverdue(state, view),
      ...this.running.explainArchive(state, view),
      ...this.running.explainRelieved(state),
    ].slice(0, MAX_BLOCKERS);
    const percent = total === undefined ? 100 : Math.min(95, 5 * Math.floor(20 * (1 - left / total)));
    this.summary = {
      running,
      pending,
      bytes,
      percent,
      isBalanced,
      obstacles,
      progressedMs: this.progress.progressedMs,
    };
    // Clear `wish`, the user's request to rebalance or to cancel moves, once the cluster is balanced and all nodes are up.
    // With a node down, the cluster may only look balanced, because no moves are planned for that node.
    const isOver = isBalanced && usableNodes(state).every(({ id }) => view.isUp(id));
    return withMoves(state, { total, wish: isOver ? undefined : wish });
  }
}
