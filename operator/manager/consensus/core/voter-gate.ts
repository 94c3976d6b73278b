/**
 * Decides when the voters of a consistent table may change (docs/formats/metadata.md, "Changing the voters"). Pure.
 * Planners consult `VoterGate` before a change. As a safety net, the executor also checks every change with `enforce`.
 *
 * Invariants
 * 1. An epoch adds or removes at most one voter of a slot, so old and new majorities always overlap.
 * 2. A change of voters starts only after the leader has completed the previous change.
 *    So the voter sets that nodes use differ by at most one voter.
 * 3. The leader stays a voter, and a majority of the new voters is in sync.
 * 4. All slots of a table have the same `consensus` phase. A table becomes asynchronous only from the phase `leaving`.
 * 5. The slots of a `Together` table have their voters on the same nodes.
 *
 * Invariants 1 to 3 do not apply if a user has accepted data loss.
 */

import { REPLICA_SETTLED } from "../../../../node/meta/api/manager-api.ts";
import type { TableId } from "../../../../node/meta/ids.ts";
import type { Consensus, Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { votersOf } from "../../../../node/meta/topology/voters.ts";
import { type ClusterState, withEntry } from "../../core/cluster-state.ts";
import type { PlacedSlot } from "../../core/slot-changes.ts";
import { wantsTogether } from "../../core/together.ts";
import type { FailoverView } from "../../failover/core/failover.ts";
import { isUnknownEpoch } from "../../recovery/core/adopt-topology.ts";
import { isCurrent, isMajority, listMarkedTables, TERM_LEAP } from "./majorities.ts";

/**
 * When a table's `consensus` phase last changed (`markEpoch`, `markMs`), and when its voters last changed (`voterEpochs`).
 * This is not stored. A newly elected manager plays safe, and assumes that both have only just changed.
 */
export interface TableAges {
  readonly slots: readonly SlotAssignment[];
  readonly consensus: Consensus | undefined;
  readonly markEpoch: number;
  /** When the table's `consensus` phase (`joining`, `on` or `leaving`) last changed, on the monotonic clock. */
  readonly markMs: number;
  /** The epoch in which each slot's voters last changed, by slot number. */
  readonly voterEpochs: readonly number[];
}

export type Ages = ReadonlyMap<TableId, TableAges>;

/**
 * Updates the record of when each consistent table last changed its `consensus` phase or its voters.
 * @param state the state that was just committed or read.
 */
export function trackAges(ages: Ages, state: ClusterState, nowMs: number): Ages {
  return new Map(
    listMarkedTables(state).map(([table, slots]) => {
      const known = ages.get(table);
      if (known?.slots === slots) return [table, known];
      const consensus = slots[0]?.consensus;
      const { markEpoch = state.epoch, markMs = nowMs } = (known?.consensus === consensus && known) || {};
      const voterEpochs = slots.map((slot, index) => {
        const before = known?.slots[index];
        return (before && diffVoters(before, slot).length === 0 ? known.voterEpochs[index] : undefined) ?? state.epoch;
      });
      return [table, { slots, consensus, markEpoch, markMs, voterEpochs }];
    }),
  );
}

/** The replicas that are voters in only one of the two assignments. */
function diffVoters(a: SlotAssignment, b: SlotAssignment): Replica[] {
  if (a.replicas === b.replicas) return [];
  const without = (these: readonly Replica[], those: readonly Replica[]) =>
    these.filter(({ id }) => !those.some((other) => other.id === id));
  return [...without(votersOf(a), votersOf(b)), ...without(votersOf(b), votersOf(a))];
}

export class VoterGate {
  readonly #committed: ClusterState;
  readonly #ages: Ages;
  readonly #view: FailoverView;

  /** @param ages the result of `trackAges` for the `committed` state. */
  constructor(committed: ClusterState, ages: Ages, view: FailoverView) {
    this.#committed = committed;
    this.#ages = ages;
    this.#view = view;
  }

  /**
   * Whether the planned assignment `slot` obeys the rules for changing voters, so that it may be committed in the next epoch.
   * It is compared with the committed assignment, so the changes of all planners in this pass count together.
   */
  allows({ table, index, slot }: PlacedSlot): boolean {
    const before = this.#committed.assignments.get(table)?.[index];
    if (before?.consensus === undefined || before === slot) return true;
    const changeCount = diffVoters(before, slot).length;
    if (slot.consensus === undefined) return before.consensus === "leaving" && changeCount === 0;
    if (changeCount === 0 || (slot.acceptsLoss && slot.term >= before.term + TERM_LEAP)) return true;
    if (changeCount > 1 || before.consensus !== "on" || slot.consensus !== "on") return false;
    const view = this.#view;
    const counts = (voter: Replica) => isCurrent(slot, voter, view) && !view.isAbsent(voter.node);
    return slot.successor === undefined && this.isSettled({ table, index, slot }) && isMajority(slot, counts);
  }

  /** Whether the slot's last change of voters is complete: its leader has stored that topology and reports REPLICA_SETTLED. */
  isSettled({ table, index, slot }: PlacedSlot): boolean {
    const leader = slot.replicas[slot.leader];
    if (leader === undefined || leader.isLearner || !isCurrent(slot, leader, this.#view)) return false;
    const sinceEpoch = this.#ages.get(table)?.voterEpochs[index] ?? Number.POSITIVE_INFINITY;
    return this.#view.positionOf(leader.id)?.elected === REPLICA_SETTLED && this.hasKept(leader, sinceEpoch);
  }

  /**
   * Whether the replica's node has the topology of `epoch`, or a later one, on disk.
   * False if the node's epoch is unknown to the metadata, as can happen after a metadata restore.
   */
  hasKept({ node }: Replica, epoch: number): boolean {
    const keptEpoch = this.#view.reportOf(node)?.keptEpoch ?? 0;
    return keptEpoch >= epoch && !isUnknownEpoch(this.#committed, keptEpoch);
  }

  /**
   * Checks each table's changes in `next` against this file's invariants.
   * If a table violates one, its slots are reverted to the committed state, and it is listed in `refused`.
   */
  enforce(next: ClusterState): { readonly state: ClusterState; readonly refused: readonly TableId[] } {
    let state = next;
    const refused: TableId[] = [];
    for (const [table, before] of listMarkedTables(this.#committed)) {
      const slots = next.assignments.get(table);
      if (slots === undefined || slots === before || this.#allowsTable(table, slots)) continue;
      refused.push(table);
      state = { ...state, assignments: withEntry(state.assignments, table, before) };
    }
    return { state, refused };
  }

  #allowsTable(table: TableId, slots: readonly SlotAssignment[]): boolean {
    const isTogether = wantsTogether(this.#committed, table);
    const nodesOf = (slot: SlotAssignment) => votersOf(slot).map(({ node }) => node);
    const shapes = new Set(slots.map((slot) => `${slot.consensus} ${isTogether ? nodesOf(slot).sort() : ""}`));
    return shapes.size === 1 && slots.every((slot, index) => this.allows({ table, index, slot }));
  }
}
