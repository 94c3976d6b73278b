/**
 * Confirms that a table's `readOnly` is in force on all nodes,
 * and stores the confirmation. Pure. See docs/decisions/0068-imports.md#read-only-tables.
 *
 * A confirmation needs two things:
 * 1. Every node with a replica has stored a topology with `readOnly`. Nodes apply a topology before they store it.
 *    This is checked by comparing the node's stored epoch with that of a committed state that has `readOnly`.
 * 2. Every replica, except learners, has all log entries that were written before then.
 *
 * The confirmation stays until `readOnly` is removed. Replicas that are added later are read-only from the start.
 */

import { listSome } from "../../../../node/base/text/list-some.ts";
import type { NodeId, TableId } from "../../../../node/meta/ids.ts";
import type { ReadOnlyStatus } from "../../../../node/meta/tables/read-only.ts";
import type { Replica, SlotAssignment, TopologyTable } from "../../../../node/meta/topology/topology.ts";
import {
  type ClusterState,
  memberIds,
  type Observations,
  type TableRecord,
  withEntry,
} from "../../core/cluster-state.ts";
import { isReplicaInSync } from "../../core/plan.ts";
import { isLed } from "../../core/status.ts";
import { isUnknownEpoch } from "../../recovery/core/adopt-topology.ts";

const MAX_NAMED_NODES = 10;

export interface ReadOnlyView extends Observations {
  /**
   * Returns the epoch that the node uses (`knownEpoch`) and the epoch on its disk (`keptEpoch`).
   * Both come from the same heartbeat as the log positions of its replicas.
   */
  epochsOf(node: NodeId): { readonly knownEpoch: number; readonly keptEpoch: number } | undefined;
}

/**
 * Tracks a table whose `readOnly` is set or was just removed.
 * `epoch` is the epoch in which the manager first saw this version of `table`. A node that has reached it knows the setting.
 */
interface Watched {
  readonly table: TopologyTable;
  readonly epoch: number;
  /** Each slot's last log index at the time when all nodes refused writes. Key expiry may still add entries after that. */
  ends?: readonly number[];
}

export class ReadOnlyWatch {
  readonly #view: ReadOnlyView;
  readonly #watched = new Map<TableId, Watched>();

  constructor(view: ReadOnlyView) {
    this.#view = view;
  }

  /**
   * Sets `readOnlyConfirmed` on the tables whose nodes now all enforce `readOnly`.
   * @param state the committed state.
   * @param nowMs the time in ms since 1970.
   */
  plan(state: ClusterState, nowMs: number): ClusterState {
    for (const id of this.#watched.keys()) if (!state.tables.has(id)) this.#watched.delete(id);
    let { tables } = state;
    for (const [id, record] of state.tables) {
      const watched = this.#watch(state, record);
      if (watched === undefined || record.readOnlyConfirmed || this.#findWait(state, watched) !== undefined) continue;
      const readOnlyConfirmed = { epoch: watched.epoch, atMs: Math.round(nowMs) };
      if (record.table.readOnly) tables = withEntry(tables, id, { ...record, readOnlyConfirmed });
      else this.#watched.delete(id);
    }
    return tables === state.tables ? state : { ...state, tables };
  }

  /** The table's read-only status, or undefined if it accepts writes. `state` must be committed. */
  statusOf(state: ClusterState, record: TableRecord): ReadOnlyStatus | undefined {
    const watched = this.#watch(state, record);
    if (watched === undefined) return undefined;
    if (record.readOnlyConfirmed) return { state: "Enforced", sinceMs: record.readOnlyConfirmed.atMs };
    const waitsFor = this.#findWait(state, watched);
    if (record.table.readOnly) return { state: "Applying", waitsFor: waitsFor ?? "the managers to confirm it" };
    return waitsFor === undefined ? undefined : { state: "Lifting", waitsFor };
  }

  /**
   * Returns the entry that tracks the nodes' progress in applying the table's `readOnly`, or undefined if none is needed.
   * Any change to the table starts a new entry, because `readOnly` may have been switched off and on again.
   */
  #watch({ epoch }: ClusterState, { table }: TableRecord): Watched | undefined {
    const known = this.#watched.get(table.id);
    if (known?.table === table || (known === undefined && !table.readOnly)) return known;
    const watched = { table, epoch };
    this.#watched.set(table.id, watched);
    return watched;
  }

  #findWait(state: ClusterState, watched: Watched): string | undefined {
    const view = this.#view;
    const { table, epoch } = watched;
    const waitFor = (nodes: readonly NodeId[], what: string): string | undefined =>
      nodes.length === 0 ? undefined : `${nameNodes(state, nodes)} to ${what}`;
    if (!table.readOnly) {
      const isBehind = (node: NodeId): boolean => view.isAlive(node) && (view.epochsOf(node)?.knownEpoch ?? 0) < epoch;
      return waitFor(memberIds(state).filter(isBehind), "apply the change");
    }
    if (table.isRestoring) return "the table's restore to end";
    const slots = state.assignments.get(table.id);
    // A standby without slots counts as read-only at once, because its replicas will be created with `readOnly` set.
    // Waiting for its placement could take forever, since its source may never appear.
    if (slots === undefined) return table.standby ? undefined : "the table to be placed";
    const lacksSetting = (node: NodeId): boolean => {
      const keptEpoch = view.epochsOf(node)?.keptEpoch ?? 0;
      return keptEpoch < epoch || isUnknownEpoch(state, keptEpoch);
    };
    const holders = [...new Set(slots.flatMap(({ replicas }) => replicas.map(({ node }) => node)))];
    const unstored = waitFor(holders.filter(lacksSetting), "store the change");
    if (unstored !== undefined) return unstored;
    if (!slots.every((slot) => isLed(slot, view))) return "every slot to have a leader";
    watched.ends ??= slots.map((slot) => this.#endOf(slot));
    const { ends } = watched;
    return waitFor(
      slots.flatMap((slot, index) => this.#listBehind(slot, ends[index] as number)),
      "replicate the last writes",
    );
  }

  #listBehind(slot: SlotAssignment, firstEnd: number): NodeId[] {
    // Each replica must reach `firstEnd`, the log index at which writes stopped.
    // If a failover has since shortened the log, it need only reach the log's current end.
    const end = Math.min(firstEnd, this.#endOf(slot));
    const hasAll = (replica: Replica): boolean => isReplicaInSync(replica, this.#view) && this.#indexOf(replica) >= end;
    return slot.replicas.filter((replica) => !replica.isLearner && !hasAll(replica)).map(({ node }) => node);
  }

  #endOf({ replicas }: SlotAssignment): number {
    return Math.max(...replicas.map((replica) => this.#indexOf(replica)));
  }

  /**
   * Returns the replica's log index, but at least 1, so that all replicas of a slot without writes compare as equal.
   * The first log entry holds no command, and a leader that has only that entry reports index 0.
   */
  #indexOf({ id }: Replica): number {
    return Math.max(1, this.#view.positionOf(id)?.index ?? 0);
  }
}

function nameNodes(state: ClusterState, nodes: readonly NodeId[]): string {
  const names = [...new Set(nodes)].map((node) => state.nodes.get(node)?.node.name ?? node).toSorted();
  return listSome(names, { max: MAX_NAMED_NODES, more: "more nodes" });
}
