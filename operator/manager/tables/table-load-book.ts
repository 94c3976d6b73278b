/**
 * Sums each table's key count and size from the reports of its slots' leaders. In memory only.
 * While a slot has no leader, no node reports it. To avoid a false dip, the table's sums are not lowered during that time.
 */

import type { NodeId, TableId } from "../../../node/meta/ids.ts";
import type { SlotAssignment } from "../../../node/meta/topology/topology.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import { leaderNodeOf } from "../core/slot-changes.ts";
import { isLed, type TableLoad } from "../core/status.ts";
import type { FailoverView } from "../failover/core/failover.ts";
import type { HeartbeatBook } from "../heartbeats.ts";

export const NO_LOAD: TableLoad = { keys: 0, bytes: 0 };

export class TableLoadBook {
  readonly #heartbeats: HeartbeatBook;
  #loads: ReadonlyMap<TableId, TableLoad> = new Map();

  constructor(heartbeats: HeartbeatBook) {
    this.#heartbeats = heartbeats;
  }

  read(state: ClusterState, view: FailoverView): ReadonlyMap<TableId, TableLoad> {
    const sums = new Map<TableId, TableLoad>();
    for (const node of state.nodes.keys()) {
      // Skip a node that is down: its last report includes slots that other nodes have since taken over.
      if (!view.isAlive(node) || view.isAbsent(node)) continue;
      for (const [table, keys, bytes] of this.#heartbeats.of(node)?.load?.tables ?? []) {
        const before = sums.get(table) ?? NO_LOAD;
        sums.set(table, { keys: keys + before.keys, bytes: bytes + before.bytes });
      }
    }
    for (const [table, last] of this.#loads) {
      const { keys, bytes } = sums.get(table) ?? NO_LOAD;
      if (keys >= last.keys && bytes >= last.bytes) continue;
      if (state.assignments.get(table)?.some((slot) => mayBeUnreported(slot, view))) sums.set(table, last);
    }
    this.#loads = sums;
    return sums;
  }
}

function mayBeUnreported(slot: SlotAssignment, view: FailoverView): boolean {
  return slot.successor !== undefined || !isLed(slot, view) || view.isAbsent(leaderNodeOf(slot) as NodeId);
}
