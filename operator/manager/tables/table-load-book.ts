/**
 * Sums each table's key count and size from the reports of its slots' leaders. In memory only.
 * While a slot has no leader, no node reports it. To avoid a false dip, the table's sums are not lowered during that time.
 * They are marked as partial then, except in a hand-over, which complete sums outlast by only a heartbeat or two.
 */

import type { NodeId, TableId } from "../../../node/meta/ids.ts";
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
      if (!this.#isReporting(node, view)) continue;
      for (const [table, keys, bytes] of this.#heartbeats.of(node)?.load?.tables ?? []) {
        const before = sums.get(table) ?? NO_LOAD;
        sums.set(table, { keys: keys + before.keys, bytes: bytes + before.bytes });
      }
    }
    const isServing = (node: NodeId) => this.#isReporting(node, view) && this.#heartbeats.of(node)?.isReady;
    const serving = new Set<NodeId | undefined>(state.nodes.keys().filter(isServing));
    for (const [table, slots] of state.assignments) {
      const sum = sums.get(table) ?? NO_LOAD;
      const hasSilentSlot = slots.some((slot) => !serving.has(leaderNodeOf(slot)));
      if (!hasSilentSlot && slots.every((slot) => slot.successor === undefined && isLed(slot, view))) {
        sums.set(table, sum);
        continue;
      }
      const last = this.#loads.get(table);
      const { keys, bytes } = last && (sum.keys < last.keys || sum.bytes < last.bytes) ? last : sum;
      const isPartial = hasSilentSlot || last === undefined || last.isPartial;
      sums.set(table, { keys, bytes, ...(isPartial && { isPartial }) });
    }
    this.#loads = sums;
    return sums;
  }

  #isReporting(node: NodeId, view: FailoverView): boolean {
    return view.isAlive(node) && !view.isAbsent(node) && this.#heartbeats.of(node)?.load !== undefined;
  }
}
