/**
 * Decides which nodes lead the slots. When a node's status changes, it runs the pure planners of leases, failovers and
 * hand-overs, and passes them the time and the in-memory state.
 * That state is lost when another manager takes over. Whatever the next manager needs is stored in the metadata.
 */

import { present } from "../../../node/base/assert.ts";
import type { Clock, Timer } from "../../../node/base/clock.ts";
import { messageOf } from "../../../node/base/errors.ts";
import type { Logger } from "../../../node/base/log.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { GrantRequest, SteppedDownRequest } from "../../../node/meta/api/leadership-api.ts";
import { REPLICA_IN_SYNC, type RegisterRequest } from "../../../node/meta/api/manager-api.ts";
import type { NodeId, ReplicaId } from "../../../node/meta/ids.ts";
import { BOUND_MS, GRANT_MS, isBarred, mayHoldLease } from "../../../node/meta/lease-rules.ts";
import { DISK_RECOVERY_MS } from "../../../node/meta/reports/disk-speed.ts";
import { hasSetMembers } from "../../../node/meta/topology/in-sync-set.ts";
import type { SlotAssignment, TopologyNode } from "../../../node/meta/topology/topology.ts";
import { makeFinding } from "../../diagnosis/finding.ts";
import { type ClusterState, isRetired, memberIds, type Observations } from "../core/cluster-state.ts";
import { findSlots, leaderNodeOf } from "../core/slot-changes.ts";
import type { Executor } from "../executor.ts";
import type { HeartbeatBook } from "../heartbeats.ts";
import { explainWaitingSets } from "../in-sync/core/set-findings.ts";
import { LoadSpread } from "../leader-load/core/load-spread.ts";
import { holdingsOf } from "../moves/core/holdings.ts";
import {
  explainBlocker,
  type FailoverBlocker,
  formerLeaderOf,
  isStranding,
  planFailover,
  type Replacement,
} from "./core/failover.ts";
import { relieveFaulty } from "./core/faulty-leaders.ts";
import { cancelHandOvers, finishHandOvers, planRelief, settleMarks } from "./core/hand-overs.ts";
import { spreadLeaders } from "./core/leader-spread.ts";
import { isFenced, type NodeReports, planLeases } from "./core/leases.ts";
import type { LossView } from "./core/loss-window.ts";
import { replaceStalled, type Stalls } from "./core/slow-disks.ts";
import { explainWaitingLeaders } from "./core/waiting-leaders.ts";
import { type Absence, findAbsences } from "./core/witnesses.ts";
import { FailureDetector } from "./failure-detector.ts";
import type { ProbeLiveness } from "./liveness-probe.ts";
import { Warmings } from "./warmings.ts";

export interface LeadershipDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  /** The fencing token of this manager's leadership. */
  readonly token: number;
  readonly executor: Executor;
  readonly heartbeats: HeartbeatBook;
  readonly probeLiveness: ProbeLiveness;
  readonly observed: Observations;
  /** Whether this manager still leads: its election lease has not expired according to the local clock. */
  readonly isLeading: () => boolean;
  /** Whether a node has, or may have, a later topology than the metadata. */
  readonly isOutdated: (state: ClusterState) => boolean;
  /** Returns the finding about a doubt that has outlasted the usual wait for the nodes (recovery/doubt.ts), if there is one. */
  readonly explainDoubt: (state: ClusterState) => Finding | undefined;
  readonly onFailover: (failover: Failover) => void;
}

/** A finished failover, in which followers took over slots from `node`. */
export interface Failover {
  readonly node: TopologyNode;
  readonly slots: number;
  /** The names of the tables that the slots belong to. */
  readonly tables: readonly string[];
  /**
   * The number of log entries that the failed node had and its successors lack. Entries that were certainly never acknowledged
   * are not counted.
   * Writes after the node's last report are unknown, and not counted.
   */
  readonly missingEntries: number;
}

/** The interval of failover checks while a node's lease is revoked. The checks never take more than a fifth of the manager's time. */
const CHECK_MS = 20;
const CHECK_SHARE = 5;
/**
 * If no hand-over in the cluster has finished for this long, the running ones are cancelled.
 * Leader balancing then does not choose the same successors for AFTER_FAILED_MS.
 */
const HAND_OVER_LIMIT_MS = 10_000;
const AFTER_FAILED_MS = 60_000;
/** The limit for a leader with a slow disk. It must first store the topology, and would have to begin again after a cancellation. */
const SLOW_HAND_OVER_LIMIT_MS = 60_000;
/**
 * For this long after a restarted node registers, its slots may still fail over.
 * A follower takes over only if it has all log entries of the restarted node.
 */
const RESTART_MS = 1500;
/** A failover that has waited longer than this for its lease voters is reported as blocked. */
const USUAL_WAIT_MS = 1000;

export class Leadership {
  /** The manual failovers that are in progress. */
  readonly requested = new Set<Replacement>();
  readonly warmings: Warmings;
  readonly #deps: LeadershipDeps;
  readonly #detector: FailureDetector;
  readonly #loadSpread = new LoadSpread();
  readonly #electedMs: number;
  readonly #restartedMs = new Map<NodeId, number>();
  readonly #leftAloneUntilMs = new Map<ReplicaId, number>();
  /** The replicas to which a hand-over has timed out. Each maps to the time until which it is not chosen as a successor again. */
  readonly #failedUntilMs = new Map<ReplicaId, number>();
  readonly #markedMs = new WeakMap<SlotAssignment, number>();
  #finishedMs = Number.NEGATIVE_INFINITY;
  #failed: readonly NodeId[] = [];
  /** The early failovers that the last check has asked for, because of stalled disks. */
  #stalled: readonly Replacement[] = [];
  /** When each node was last failed over because of a stalled disk. */
  readonly #stallFailoverMs = new Map<NodeId, number>();
  /** For each node whose lease is revoked, the time of the revocation. */
  #revokedMs = new Map<NodeId, number>();
  #timer: Timer | undefined;
  #nextCheckMs = 0;
  #isSettled = false;
  #isClosed = false;

  constructor(deps: LeadershipDeps) {
    this.#deps = deps;
    this.#electedMs = deps.clock.monotonicMs();
    this.warmings = new Warmings({ ...deps, isLeftAlone: (replica) => this.#isLeftAlone(replica) });
    this.#detector = new FailureDetector({ ...deps, onLivenessChange: () => this.scheduleCheck() });
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  viewOf(state: ClusterState): LossView & { readonly absences: ReadonlyMap<NodeId, Absence> } {
    const { clock, heartbeats, observed } = this.#deps;
    const reports: NodeReports = {
      ...observed,
      nowMs: clock.monotonicMs(),
      reportOf: (node) => heartbeats.of(node),
      grantedUntilMs: (node) => Math.max(heartbeats.grantedUntilMs(node), this.#electedMs + BOUND_MS),
    };
    const absences = findAbsences(memberIds(state), reports);
    return {
      ...reports,
      absences,
      isSettled: this.#isSettled && !this.#deps.isOutdated(state),
      isAbsent: (node) => (absences.get(node) ?? "quiet") !== "quiet",
      goneSinceMs: (node) => this.#detector.goneSinceMs(node),
      historyOf: ({ node, id }) => heartbeats.histories.of(node, id),
    };
  }

  /** Returns a function that says whether a retired node can no longer hold a lease. */
  fencesOf(state: ClusterState): (node: NodeId) => boolean {
    const known = new Map<NodeId, boolean>();
    return (node) => {
      if (!known.has(node)) known.set(node, isFenced(state, { node, isVouched: false }, this.viewOf(state)));
      return known.get(node) === true;
    };
  }

  /** Answers a node's request for a lease vote. Returns the vote's duration in ms, or 0 if it is refused. */
  grant(state: ClusterState, { nodeId, startId, epoch }: GrantRequest): number {
    const { heartbeats, clock, isLeading, isOutdated } = this.#deps;
    const isMember = state.nodes.get(nodeId)?.startId === startId && !isRetired(state, nodeId);
    if (isOutdated(state)) return 0;
    if (!isMember || !isLeading() || !mayHoldLease(state.settings.leases, nodeId, epoch)) return 0;
    heartbeats.grant(nodeId, GRANT_MS, clock.monotonicMs());
    return GRANT_MS;
  }

  /**
   * Called when a restarted node registers. Tries to let followers take over the slots that the node led.
   * It does not try if the node is already in service again, which happens when it restarted while no manager was reachable.
   */
  async noteStart({ nodeId, replicas }: RegisterRequest): Promise<void> {
    this.#detector.startGrace(nodeId);
    this.warmings.forget(nodeId);
    if (replicas.some(([, , , state]) => state === REPLICA_IN_SYNC)) return;
    this.#restartedMs.set(nodeId, this.#deps.clock.monotonicMs());
    await this.#check();
    // A failover starts by revoking the node's lease. If the check did not do that, the restarted node keeps its slots.
    // Forget the restart then, so that no later check fails the node over for it.
    if (!isBarred(this.#deps.executor.state?.settings.leases, nodeId)) this.#restartedMs.delete(nodeId);
  }

  /**
   * Plans lease changes and hand-overs. They are not urgent, so this runs in the regular planning pass.
   * @param isSettled whether all live nodes have reported.
   */
  plan(before: ClusterState, isSettled: boolean): ClusterState {
    if (this.#deps.isOutdated(before)) return before;
    this.#isSettled = isSettled;
    this.scheduleCheck();
    const view = this.viewOf(before);
    const state = settleMarks(planLeases(before, view), view);
    if (!isSettled) return this.#planRelief(state, view);
    for (const waits of [this.#leftAloneUntilMs, this.#failedUntilMs])
      for (const [replica, untilMs] of waits) if (untilMs <= view.nowMs) waits.delete(replica);
    const relieved = this.#planRelief(
      cancelHandOvers(state, (slot) => this.#isOverdue(slot, view.nowMs), view),
      view,
    );
    const hasFailed = (replica: ReplicaId) => this.#failedUntilMs.has(replica);
    const isLeftAlone = (replica: ReplicaId) => this.#isLeftAlone(replica);
    const { clock, heartbeats } = this.#deps;
    const threadOf = (node: NodeId) => heartbeats.of(node)?.load?.thread;
    const loadView = { ...view, wallMs: clock.wallMs(), threadOf, isLeftAlone };
    // This planner does not see the waiting hand-overs, so a leader with a fault never waits for a warming.
    const rescued = relieveFaulty(relieved, { ...this.#listStalls(view), hasFailed }, view);
    const byLoad = (next: ClusterState) => this.#loadSpread.plan(next, loadView);
    const byCount = (next: ClusterState) =>
      spreadLeaders(next, { isLeftAlone, guard: this.#loadSpread.guardOf(next) }, view);
    const loaded = this.warmings.defer(rescued, { cause: "load", planner: byLoad }, view);
    return this.warmings.defer(loaded, { cause: "count", planner: byCount }, view);
  }

  /** Begins the hand-overs whose warming has ended, and then chooses successors for the remaining slots of evicted leaders. */
  #planRelief(state: ClusterState, view: LossView): ClusterState {
    const planner = (next: ClusterState) => planRelief(next, view);
    return this.warmings.defer(this.warmings.advance(state, view), { cause: "eviction", planner }, view);
  }

  #isLeftAlone(replica: ReplicaId): boolean {
    return this.#leftAloneUntilMs.has(replica) || this.#failedUntilMs.has(replica);
  }

  /** Excludes the replica from leader balancing, both by slot count and by load, for `durationMs`. */
  leaveAlone(replica: ReplicaId, durationMs: number): void {
    this.#leftAloneUntilMs.set(replica, this.#deps.clock.monotonicMs() + durationMs);
  }

  /** Records that a hand-over has finished. The remaining hand-overs time out only if none finishes for HAND_OVER_LIMIT_MS. */
  noteHandedOver(): void {
    this.#finishedMs = this.#deps.clock.monotonicMs();
  }

  noteSteppedDown(request: SteppedDownRequest): Promise<ClusterState> {
    this.noteHandedOver();
    return this.#deps.executor.mutateUrgently((state) => finishHandOvers(state, request, this.viewOf(state)));
  }

  /** The findings for slots that wait for a node that is down. */
  findings(state: ClusterState): Finding[] {
    const doubt = this.#deps.explainDoubt(state);
    if (doubt !== undefined) return [doubt];
    const view = this.viewOf(state);
    const waiting = this.#isSettled ? [...explainWaitingLeaders(state, view), ...explainWaitingSets(state, view)] : [];
    return [...this.#explainFailed(state, view), ...waiting];
  }

  #explainFailed(state: ClusterState, view: LossView): Finding[] {
    // Skip the nodes that have come back since the last failover check.
    const failed = this.#failed.filter((node) => view.isAbsent(node) || !view.isAlive(node));
    return failed.flatMap((node) => {
      const name = state.nodes.get(node)?.node.name ?? node;
      const manual = { text: "failover.mode is Manual", remedy: `run \`pika failover ${name}\`` };
      const blocker: FailoverBlocker | undefined =
        explainBlocker(state, { node }, view) ?? (isAutomatic(state) ? undefined : manual);
      const waitedMs = view.nowMs - (this.#revokedMs.get(node) ?? view.nowMs);
      if (blocker === undefined || (blocker.isUsualStep && waitedMs < USUAL_WAIT_MS)) return [];
      return makeFinding("NoFailoverCandidate", {
        title: `The failover of ${name} is blocked`,
        text: `${name} is down and still leads slots; ${blocker.text}`,
        remedy: blocker.remedy,
        nodes: [name],
        tables: holdingsOf(state, node).flatMap(({ table, leads }) => (leads > 0 ? table : [])),
      });
    });
  }

  /** Schedules a failover check. Called when there is an update about a node that is unreachable or whose lease is revoked. */
  scheduleCheck(afterMs = 0): void {
    if (this.#isClosed) return;
    const { clock } = this.#deps;
    this.#timer ??= clock.after(Math.max(afterMs, this.#nextCheckMs - clock.monotonicMs()), () => {
      this.#timer = undefined;
      // Only log the error. The session's regular planning pass hits the same store errors, and handles them.
      this.#check().catch((error) => this.#deps.logger.debug({ error: messageOf(error) }, "a failover has to wait"));
    });
  }

  async #check(): Promise<void> {
    const { executor, clock, isLeading, isOutdated } = this.#deps;
    let before: ClusterState | undefined;
    const after = await executor.mutate((state) => {
      before = state;
      if (state.settings.leases === undefined || !isLeading() || isOutdated(state)) return state;
      const view = this.viewOf(state);
      const reached = memberIds(state).filter((node) => !view.absences.has(node) && this.#isSettled);
      const stranding = reached.filter((node) => isStranding(state, node, view));
      this.#failed = [...this.#detector.findFailed(state, view.absences), ...stranding];
      this.#stalled = this.#isSettled ? replaceStalled(state, this.#listStalls(view), view) : [];
      const next = planFailover(state, this.#replacements(state, view.nowMs), view);
      this.#nextCheckMs = view.nowMs + CHECK_SHARE * (clock.monotonicMs() - view.nowMs);
      return next;
    });
    if (before !== undefined && before.assignments !== after.assignments) this.#report(before, after);
    for (const node of this.#restartedMs.keys()) {
      if (isBarred(before?.settings.leases, node) && !isBarred(after.settings.leases, node))
        this.#restartedMs.delete(node);
    }
    const revoked = memberIds(after).filter((node) => isBarred(after.settings.leases, node));
    this.#revokedMs = new Map(revoked.map((node) => [node, this.#revokedMs.get(node) ?? clock.monotonicMs()]));
    if (revoked.length > 0) this.scheduleCheck(CHECK_MS);
  }

  #listStalls({ absences, nowMs }: ReturnType<Leadership["viewOf"]>): Stalls {
    const replaced = [...this.#stallFailoverMs].flatMap(([node, atMs]) =>
      nowMs - atMs < DISK_RECOVERY_MS ? node : [],
    );
    return { blocked: this.#detector.listStalled(absences), replaced };
  }

  #replacements(state: ClusterState, nowMs: number): Replacement[] {
    const restarted = [...this.#restartedMs].filter(([, ms]) => nowMs < ms + RESTART_MS).map(([node]) => node);
    const found = [
      ...restarted.map((node) => ({ node, isRestarted: true })),
      ...this.#failed.map((node) => ({ node })),
      ...this.#stalled,
    ];
    return [...this.requested, ...(isAutomatic(state) ? found : [])];
  }

  #report(before: ClusterState, after: ClusterState): void {
    const { clock, observed, logger, onFailover } = this.#deps;
    const indexOf = (slot: SlotAssignment | undefined) => {
      const leader = slot?.replicas[slot.leader];
      return (leader && observed.positionOf(leader.id)?.index) ?? 0;
    };
    const slots = findSlots(before, () => true).map(({ table, index, slot }) => ({
      table,
      slot,
      now: after.assignments.get(table)?.[index],
    }));
    const moved = slots.filter(({ slot, now }) => now !== slot);
    for (const [id, its] of Map.groupBy(moved, ({ slot }) => formerLeaderOf(before, slot))) {
      const { node } = present(id && before.nodes.get(id), "a node that was replaced");
      const lossy = its.filter(({ slot, now }) => !hasSetMembers(slot) || now?.acceptsLoss);
      const missingEntries = lossy.reduce((sum, { slot, now }) => sum + Math.max(0, indexOf(slot) - indexOf(now)), 0);
      const isDiskStalled = this.#stalled.some((stalled) => stalled.node === node.id);
      if (isDiskStalled) this.#stallFailoverMs.set(node.id, clock.monotonicMs());
      logger.warn(
        { node: node.name, slots: its.length, missingEntries, ...(isDiskStalled && { isDiskStalled }) },
        "followers have taken over the slots of a node",
      );
      const tables = [...new Set(its.map(({ table }) => before.tables.get(table)?.table.name ?? ""))];
      onFailover({ node, slots: its.length, tables, missingEntries });
    }
  }

  #isOverdue(slot: SlotAssignment, nowMs: number): boolean {
    const markedMs = this.#markedMs.get(slot) ?? nowMs;
    this.#markedMs.set(slot, markedMs);
    const leader = leaderNodeOf(slot);
    const isSlow = leader !== undefined && this.#deps.observed.diskSpeedOf?.(leader)?.isSlow;
    const limitMs = isSlow ? SLOW_HAND_OVER_LIMIT_MS : HAND_OVER_LIMIT_MS;
    if (nowMs - Math.max(markedMs, this.#finishedMs) < limitMs) return false;
    if (slot.successor !== undefined) this.#failedUntilMs.set(slot.successor, nowMs + AFTER_FAILED_MS);
    return true;
  }
}

function isAutomatic(state: ClusterState): boolean {
  return state.settings.desired?.spec.failover?.mode !== "Manual";
}
