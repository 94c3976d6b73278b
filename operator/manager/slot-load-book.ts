/** The bytes and the load of each slot, as their leaders report them. In memory only. */

import type { NodeId, ReplicaId, TableId } from "../../node/meta/ids.ts";
import type { HeartbeatRequest } from "../../node/meta/manager-api.ts";
import type { ClusterState } from "./core/cluster-state.ts";
import type { SlotLoads } from "./core/move-layout.ts";

/** Load is averaged over about this time, so that a burst moves nothing. */
const AVERAGE_MS = 10 * 60 * 1000;
/** A report stands for no longer a time than this. */
const MAX_REPORT_MS = 10_000;

interface Report {
  readonly loads: ReadonlyMap<ReplicaId, readonly [ReplicaId, bytes: number, opsPerSecond: number]>;
  /** How much it counts against all earlier ones. */
  readonly share: number;
}

export class SlotLoadBook {
  readonly #tables = new Map<TableId, SlotLoads>();
  readonly #latest = new Map<TableId, SlotLoads>();
  readonly #unread = new Map<NodeId, Report>();
  readonly #reportedMs = new Map<NodeId, number>();

  note({ nodeId, slotLoads }: HeartbeatRequest, nowMs: number): void {
    if (slotLoads === undefined) return;
    const beforeMs = this.#reportedMs.get(nodeId);
    const share = beforeMs === undefined ? 1 : Math.min(nowMs - beforeMs, MAX_REPORT_MS) / AVERAGE_MS;
    this.#reportedMs.set(nodeId, nowMs);
    const loads = new Map(slotLoads.map((load) => [load[0], load]));
    this.#unread.set(nodeId, { loads, share: Math.min(1, share + (this.#unread.get(nodeId)?.share ?? 0)) });
  }

  /** Takes the reports since the last time, in one walk over all slots. */
  read({ assignments }: ClusterState): void {
    if (this.#unread.size === 0) return;
    for (const book of [this.#tables, this.#latest])
      for (const table of book.keys()) if (!assignments.has(table)) book.delete(table);
    for (const [table, slots] of assignments) {
      const known = loadsIn(this.#tables, table, slots.length);
      const latest = loadsIn(this.#latest, table, slots.length);
      slots.forEach(({ replicas, leader }, index) => {
        const replica = replicas[leader];
        const report = replica && this.#unread.get(replica.node);
        if (replica === undefined || report === undefined) return;
        const [, bytes, ops = 0] = report.loads.get(replica.id) ?? [];
        // A slot that is left out is empty, or came to the node after the report. So its bytes only fade.
        known.bytes[index] = bytes ?? Math.floor((1 - report.share) * (known.bytes[index] ?? 0));
        known.opsPerSecond[index] = report.share * ops + (1 - report.share) * (known.opsPerSecond[index] ?? 0);
        latest.bytes[index] = bytes ?? 0;
        latest.opsPerSecond[index] = ops;
      });
    }
    this.#unread.clear();
  }

  of(table: TableId): SlotLoads | undefined {
    return this.#tables.get(table);
  }

  /** As last reported, without any average. A slot that has just changed its leader may seem empty. */
  latestOf(table: TableId): SlotLoads | undefined {
    return this.#latest.get(table);
  }
}

function loadsIn(book: Map<TableId, SlotLoads>, table: TableId, slotCount: number): SlotLoads {
  const loads = book.get(table) ?? { bytes: new Float64Array(slotCount), opsPerSecond: new Float64Array(slotCount) };
  book.set(table, loads);
  return loads;
}
