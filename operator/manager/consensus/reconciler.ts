/**
 * Reconciles consistent tables on the leading manager. It runs the pure planners that record election results, change voters, and
 * switch a table's consistency mode. It also checks every metadata commit.
 * A new manager can start without this reconciler's in-memory state, because that only delays the next step.
 */

import type { Clock } from "../../../node/base/clock.ts";
import type { Logger } from "../../../node/base/log.ts";
import type { HeartbeatRequest } from "../../../node/meta/api/manager-api.ts";
import type { NodeId, TableId } from "../../../node/meta/ids.ts";
import type { SlotAssignment } from "../../../node/meta/topology/topology.ts";
import type { ClusterState, Observations } from "../core/cluster-state.ts";
import { leaderNodeOf, type PlacedSlot } from "../core/slot-changes.ts";
import type { FailoverView } from "../failover/core/failover.ts";
import type { Incidents } from "../failover/incidents.ts";
import { recordElections } from "./core/elected.ts";
import { lacksMajority, listMarkedTables } from "./core/majorities.ts";
import { isChangingMode, planModes } from "./core/mode-change.ts";
import { planVoters } from "./core/voter-changes.ts";
import { type Ages, trackAges, VoterGate } from "./core/voter-gate.ts";
import { LeaderFailures } from "./leader-failures.ts";

export interface ConsensusReconcilerDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly incidents: Incidents;
  readonly observed: Observations;
  readonly viewOf: (state: ClusterState) => FailoverView;
  readonly fencesOf: (state: ClusterState) => (node: NodeId) => boolean;
  /** Whether a node knows a later topology than the metadata, and is about to send it. */
  readonly isOutdated: (state: ClusterState) => boolean;
  readonly onHandedOver: () => void;
}

/** The term of a new table. Its first leaders are elected in a higher term. */
const FIRST_TERM = 1;

export class ConsensusReconciler {
  /** How many times a slot has replaced its leader by an election, excluding hand-overs. */
  electionCount = 0;
  readonly #deps: ConsensusReconcilerDeps;
  readonly #failures: LeaderFailures;
  #ages: Ages = new Map();
  #withoutMajority = new Set<TableId>();

  constructor(deps: ConsensusReconcilerDeps) {
    this.#deps = deps;
    this.#failures = new LeaderFailures(deps.viewOf);
  }

  /**
   * Reports what has changed in the slots of consistent tables, such as elections, and notes when their voters changed.
   * Called with each state that is committed or read.
   */
  follow(state: ClusterState): void {
    this.#failures.follow(state);
    for (const [table, { slots: before }] of this.#ages) {
      const slots = state.assignments.get(table);
      if (slots !== undefined && slots !== before) this.#report(state, table, before);
    }
    this.#ages = trackAges(this.#ages, state, this.#deps.clock.monotonicMs());
  }

  /**
   * Whether the heartbeat is the first to report that a replica has won an election or completed a change of voters.
   * Call this before the heartbeat is recorded, because it compares with the previous one.
   */
  hasElectionUpdate({ positions }: HeartbeatRequest): boolean {
    return positions.some(([replica, term, , , elected]) => {
      if (elected === undefined) return false;
      const known = this.#deps.observed.positionOf(replica);
      return known?.term !== term || known.elected !== elected;
    });
  }

  gateOf(committed: ClusterState): VoterGate {
    return new VoterGate(committed, this.#ages, this.#deps.viewOf(committed));
  }

  /** Returns `next` without any unsafe change of voters, so that it can be committed. */
  guard(committed: ClusterState, next: ClusterState): ClusterState {
    if (this.#ages.size === 0 || next.assignments === committed.assignments) return next;
    const { state, refused } = this.gateOf(committed).enforce(next);
    const tables = refused.map((table) => committed.tables.get(table)?.table.name);
    if (tables.length > 0) this.#deps.logger.error({ tables }, "an unsafe change of voters was planned and not made");
    return state;
  }

  /**
   * Records finished elections, and advances the tables that are changing their consistency mode.
   * @param planned `committed` with the changes of earlier planners.
   * @param isSettled whether all live nodes have reported.
   */
  plan(committed: ClusterState, planned: ClusterState, isSettled: boolean): ClusterState {
    const isNeeded = this.#ages.size > 0 || planned.tables.values().some((record) => isChangingMode(planned, record));
    if (!isNeeded || this.#deps.isOutdated(planned)) return planned;
    const view = this.#deps.viewOf(planned);
    const recorded = recordElections(planned, view);
    if (!isSettled) return recorded;
    this.#watchMajorities(recorded, view);
    const gate = new VoterGate(committed, this.#ages, view);
    const isFenced = this.#deps.fencesOf(planned);
    return planModes(recorded, { view, gate, ages: this.#ages, isFenced });
  }

  /**
   * Plans the changes of voters. This must run last in a planning pass.
   * A later planner could otherwise start a hand-over in the same epoch that changes the slot's voters.
   */
  planVoters(committed: ClusterState, planned: ClusterState, isSettled: boolean): ClusterState {
    if (this.#ages.size === 0 || !isSettled) return planned;
    return planVoters(planned, this.gateOf(committed), this.#deps.viewOf(planned));
  }

  #watchMajorities(state: ClusterState, view: FailoverView): void {
    const known = this.#withoutMajority;
    this.#withoutMajority = new Set();
    for (const [id, slots] of listMarkedTables(state)) {
      const count = slots.filter((slot) => lacksMajority(slot, view)).length;
      if (count > 0) this.#withoutMajority.add(id);
      if (count === 0 || known.has(id)) continue;
      const table = state.tables.get(id)?.table.name ?? "";
      this.#deps.logger.error({ table, slots: count }, "slots have lost the majority of their voters");
      this.#deps.incidents.noteLostMajority(table, count);
    }
  }

  #report(state: ClusterState, id: TableId, before: readonly SlotAssignment[]): void {
    const { logger, incidents, onHandedOver } = this.#deps;
    const table = state.tables.get(id)?.table.name ?? "";
    const slots = state.assignments.get(id) ?? [];
    const [from, to] = [before, slots].map((all) => all[0]?.consensus ?? "off");
    if (from !== to) logger.info({ table, from, to }, "a table is changing its consistency");
    const elections: PlacedSlot[] = [];
    let replacedCount = 0;
    for (const [index, slot] of slots.entries()) {
      const old = before[index];
      if (old === undefined || slot.term <= old.term || slot.consensus === undefined) continue;
      if (slot.acceptsLoss) replacedCount++;
      else if (old.successor !== undefined && old.successor === slot.replicas[slot.leader]?.id) onHandedOver();
      else if (old.consensus !== "joining" && old.term !== FIRST_TERM && !old.acceptsLoss)
        elections.push({ table: id, index, slot: old });
    }
    if (replacedCount > 0) {
      logger.warn({ table, slots: replacedCount }, "a lost majority was replaced, and data loss accepted");
      incidents.noteReplacedMajority(table, replacedCount);
    }
    if (elections.length > 0) this.#reportElections(state, table, elections);
  }

  /**
   * Counts and reports a table's elections. An election that replaced a failed leader is reported as a failover.
   * @param elections the slots as they were before the election.
   */
  #reportElections(state: ClusterState, table: string, elections: readonly PlacedSlot[]): void {
    const { logger, incidents } = this.#deps;
    this.electionCount += elections.length;
    const hasFailed = this.#failures.judge(state);
    const failovers = elections.filter((before) => {
      const slot = state.assignments.get(before.table)?.[before.index];
      const winner = slot && leaderNodeOf(slot);
      return winner !== undefined && hasFailed(before, winner);
    });
    const otherCount = elections.length - failovers.length;
    if (otherCount > 0) {
      logger.info({ table, slots: otherCount }, "replicas have held an election");
      incidents.noteElection(table, otherCount);
    }
    for (const [leader, { length }] of Map.groupBy(failovers, ({ slot }) => leaderNodeOf(slot))) {
      const node = (leader && state.nodes.get(leader)?.node.name) ?? "a former node";
      logger.warn({ table, node, slots: length }, "replicas have elected new leaders in place of a node");
      incidents.noteElectedFailover({ table, node, slots: length });
    }
  }
}
