/**
 * Detects when a table starts to evict keys, from the eviction counters in the heartbeats. In memory only.
 * A table that is used as a cache evicts all the time. So a table is reported again only after an hour without evictions, or
 * after its quota became stricter.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import type { NodeId, TableId } from "../../../node/meta/ids.ts";
import type { QuotaReport } from "../../../node/meta/reports/quota-report.ts";
import type { TableQuota } from "../../../node/meta/tables/table-quota.ts";
import type { TopologyTable } from "../../../node/meta/topology/topology.ts";
import { evictsMore } from "../../api/v1alpha1/table/eviction-guard.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import type { Timeline } from "./timeline.ts";

const QUIET_MS = 60 * 60_000;
/**
 * If many tables start to evict keys within `withinMs`, the first `count` get their own events, and the rest share one.
 * Such a burst follows a manager's election, because every table that evicts is new to that manager.
 */
const BURST = { withinMs: 60_000, count: 8 };

export interface EvictionWatchDeps {
  readonly clock: Clock;
  /** The quota reports in the node's last heartbeat. Undefined if it has sent none. */
  readonly quotasOf: (node: NodeId) => readonly QuotaReport[] | undefined;
}

interface Period {
  /** When the evictions started, in ms since 1970. */
  readonly startMs: number;
  /** When an eviction was last seen, on the monotonic clock. */
  readonly lastMs: number;
  readonly quota: TableQuota | undefined;
}

export class EvictionWatch {
  readonly #timeline: Pick<Timeline, "note">;
  readonly #deps: EvictionWatchDeps;
  readonly #reports = new Map<NodeId, readonly QuotaReport[]>();
  readonly #periods = new Map<TableId, Period>();

  constructor(timeline: Pick<Timeline, "note">, deps: EvictionWatchDeps) {
    this.#timeline = timeline;
    this.#deps = deps;
  }

  watch({ nodes, tables }: Pick<ClusterState, "nodes" | "tables">): void {
    const nowMs = this.#deps.clock.monotonicMs();
    for (const node of this.#reports.keys()) if (!nodes.has(node)) this.#reports.delete(node);
    for (const [id, period] of this.#periods) {
      const quota = tables.get(id)?.table.quota;
      const isOver = !tables.has(id) || nowMs - period.lastMs >= QUIET_MS || evictsMore(period.quota, quota);
      if (isOver) this.#periods.delete(id);
      else if (quota !== period.quota) this.#periods.set(id, { ...period, quota });
    }
    for (const id of [...nodes.keys()].flatMap((node) => this.#takeEvicting(node))) {
      const table = tables.get(id)?.table;
      if (table === undefined) continue;
      const startMs = this.startOf(id) ?? this.#noteStart(table);
      this.#periods.set(id, { startMs, lastMs: nowMs, quota: table.quota });
    }
  }

  /** When the table's current evictions started, in ms since 1970. */
  startOf(table: TableId): number | undefined {
    return this.#periods.get(table)?.startMs;
  }

  /**
   * Returns the tables in which the node has evicted keys since the last call.
   * The node's first report is only a baseline, because it may count old evictions.
   */
  #takeEvicting(node: NodeId): TableId[] {
    const [before, now] = [this.#reports.get(node), this.#deps.quotasOf(node)];
    if (now === undefined || now === before) return [];
    this.#reports.set(node, now);
    if (before === undefined) return [];
    const counts = new Map(before.map(({ table, evictedKeys }) => [table, evictedKeys]));
    // Any change of the counter to a value above 0 means new evictions.
    // If the counter fell, it was reset to 0 and has counted up since.
    return now.flatMap(({ table, evictedKeys }) =>
      evictedKeys > 0 && evictedKeys !== counts.get(table) ? [table] : [],
    );
  }

  #noteStart({ name, quota }: TopologyTable): number {
    const limit =
      quota?.maxBytes && quota.evictionPolicy ? ` (${formatBytes(quota.maxBytes)}, ${quota.evictionPolicy})` : "";
    this.#timeline.note({
      kind: "Eviction",
      tables: [name],
      joins: { name: "", withinMs: BURST.withinMs },
      separate: { count: BURST.count, text: `table ${name} started to evict keys at its quota${limit}` },
      text: ({ tables }) => `${tables} started to evict keys`,
    });
    return Math.round(this.#deps.clock.wallMs());
  }
}
