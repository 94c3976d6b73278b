/** The bytes and the load of each slot, as their leaders report them. In memory only. */

import type { HeartbeatRequest } from "../../../node/meta/api/manager-api.ts";
import type { NodeId, ReplicaId, TableId } from "../../../node/meta/ids.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import type { SlotLoads } from "./core/move-layout.ts";
import { DiskShares } from "./disk-shares.ts";

/** Load is averaged over about this time, so that a short burst causes no moves. */
const AVERAGE_MS = 10 * 60 * 1000;
/** Caps the weight of one load report in the moving average. The weight is the time since the node's previous report. */
const MAX_REPORT_MS = 10_000;

interface Report {
  readonly loads: ReadonlyMap<ReplicaId, readonly [ReplicaId, bytes: number, opsPerSecond: number]>;
  /** The report's weight in the moving average, from 0 to 1. */
  readonly share: number;
}

export class SlotLoadBook {
  readonly #tables = new Map<TableId, Required<SlotLoads>>();
  readonly #latest = new Map<TableId, SlotLoads>();
  readonly #diskBytes = new Map<NodeId, number>();
  readonly #shares = new DiskShares();
  #notedMs = 0;
  readonly #unread = new Map<NodeId, Report>();
  readonly #reportedMs = new Map<NodeId, number>();

  note({ nodeId, slotLoads, load }: HeartbeatRequest, nowMs: number): void {
    if (load) this.#diskBytes.set(nodeId, load.diskBytes);
    if (slotLoads === undefined) return;
    this.#notedMs = nowMs;
    const beforeMs = this.#reportedMs.get(nodeId);
    const share = beforeMs === undefined ? 1 : Math.min(nowMs - beforeMs, MAX_REPORT_MS) / AVERAGE_MS;
    this.#reportedMs.set(nodeId, nowMs);
    const loads = new Map(slotLoads.map((load) => [load[0], load]));
    this.#unread.set(nodeId, { loads, share: Math.min(1, share + (this.#unread.get(nodeId)?.share ?? 0)) });
  }

  /** Applies the reports that have arrived since the last call. */
  read({ assignments }: ClusterState): void {
    if (this.#unread.size === 0) return;
    for (const book of [this.#tables, this.#latest])
      for (const table of book.keys()) if (!assignments.has(table)) book.delete(table);
    for (const [table, slots] of assignments) {
      const figures = () => new Float64Array(slots.length);
      const known = this.#tables.get(table) ?? { bytes: figures(), diskBytes: figures(), opsPerSecond: figures() };
      const latest = this.#latest.get(table) ?? { bytes: figures(), opsPerSecond: figures() };
      this.#tables.set(table, known);
      this.#latest.set(table, latest);
      slots.forEach(({ replicas, leader }, index) => {
        const replica = replicas[leader];
        const report = replica && this.#unread.get(replica.node);
        if (replica === undefined || report === undefined) return;
        const [, bytes, ops = 0] = report.loads.get(replica.id) ?? [];
        // A node's report omits empty slots. It also omits slots that the node has only just begun to lead, which may be large.
        // So reduce the size of an omitted slot gradually, instead of setting it to 0.
        known.bytes[index] = bytes ?? Math.floor((1 - report.share) * (known.bytes[index] ?? 0));
        known.opsPerSecond[index] = report.share * ops + (1 - report.share) * (known.opsPerSecond[index] ?? 0);
        latest.bytes[index] = bytes ?? 0;
        latest.opsPerSecond[index] = ops;
      });
    }
    this.#unread.clear();
    this.#estimateDiskBytes(assignments);
  }

  /** Estimates each slot's size on disk, using the overall compression ratio of its leader's node. */
  #estimateDiskBytes(assignments: ClusterState["assignments"]): void {
    const held = new Map<NodeId, number>();
    for (const [table, { bytes }] of this.#tables) {
      assignments.get(table)?.forEach(({ replicas }, index) => {
        const size = bytes[index] ?? 0;
        if (size === 0) return;
        for (const { node, isLearner } of replicas) if (!isLearner) held.set(node, (held.get(node) ?? 0) + size);
      });
    }
    this.#shares.note(
      held.entries().map(([node, bytes]) => [node, bytes, this.#diskBytes.get(node) ?? 0] as const),
      this.#notedMs,
    );
    for (const [table, { bytes, diskBytes }] of this.#tables) {
      assignments.get(table)?.forEach(({ replicas, leader }, index) => {
        const node = replicas[leader]?.node;
        if (node !== undefined) diskBytes[index] = this.#shares.of(node) * (bytes[index] ?? 0);
      });
    }
  }

  of(table: TableId): SlotLoads | undefined {
    return this.#tables.get(table);
  }

  /** The slots' last reported sizes and loads, without averaging. A slot that has just changed its leader may seem empty. */
  latestOf(table: TableId): SlotLoads | undefined {
    return this.#latest.get(table);
  }
}
