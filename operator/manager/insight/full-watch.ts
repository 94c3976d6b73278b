/**
 * Records an event when a table becomes full, and when it has room again.
 * Expiries can make a table at its quota alternate between the two, so it counts as full until it has had room for a minute.
 */

import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import type { QuotaReport } from "../../../node/meta/reports/quota-report.ts";
import { type ClusterState, memberIds } from "../core/cluster-state.ts";
import type { FailoverView } from "../failover/core/failover.ts";
import type { Timeline } from "./timeline.ts";

const ROOM_MS = 60_000;

type QuotasOf = (node: NodeId) => readonly QuotaReport[] | undefined;

export class FullWatch {
  readonly #timeline: Timeline;
  readonly #quotasOf: QuotasOf;
  /** The tables whose last event says that they are full, by name, with the last time at which they were not known to have room. */
  #fullMs: Map<string, number> | undefined;

  constructor(timeline: Timeline, quotasOf: QuotasOf) {
    this.#timeline = timeline;
    this.#quotasOf = quotasOf;
  }

  watch(state: ClusterState, { isAlive, nowMs }: FailoverView): void {
    if (!this.#timeline.isLoaded) return;
    const before = this.#fullMs ?? this.#findFull(nowMs);
    const reports = Map.groupBy(
      memberIds(state).flatMap((node) => (isAlive(node) ? (this.#quotasOf(node) ?? []) : [])),
      ({ table }) => table,
    );
    this.#fullMs = new Map();
    for (const [id, { table }] of state.tables) {
      const { name } = table;
      const maxBytes = table.quota?.maxBytes;
      // Undefined if the table has a limit, but no live node reports on it.
      const isFull = maxBytes !== undefined && reports.get(id)?.some((report) => report.isFull);
      const fullMs = before.get(name);
      if (fullMs === undefined) {
        if (!isFull) continue;
        const text = `table ${name} is full at its quota of ${formatBytes(maxBytes)}, so writes that grow it get OOM`;
        this.#timeline.note({ kind: "TableFull", severity: "error", tables: [name], text });
        this.#fullMs.set(name, nowMs);
      } else if (isFull !== false) this.#fullMs.set(name, nowMs);
      else if (nowMs - fullMs < ROOM_MS) this.#fullMs.set(name, fullMs);
      else
        this.#timeline.note({ kind: "TableHasRoom", tables: [name], text: `table ${name} has had room for a minute` });
    }
  }

  /** Finds the tables that an earlier manager has reported as full. */
  #findFull(nowMs: number): Map<string, number> {
    const full = new Map<string, number>();
    for (const { kind, tables } of this.#timeline.list()?.toReversed() ?? []) {
      const [name = ""] = tables;
      if (kind === "TableFull") full.set(name, nowMs);
      else if (kind === "TableHasRoom") full.delete(name);
    }
    return full;
  }
}
