/**
 * The metrics of tables with a quota. A table has series only for the limits that it sets.
 * Unlike other per-table metrics, these always carry the table's own name, and are never summed under the label `(other)`.
 */

import type { Metrics } from "../base/metrics.ts";
import type { LimitedTable } from "../quota/limited-table.ts";
import type { Quotas } from "../quota/quotas.ts";

export function observeQuotas(metrics: Metrics, quotas: Quotas): void {
  const observe = (name: string, help: string, read: (table: LimitedTable) => number | undefined) =>
    metrics.observeEach({ name: `pika_table_${name}`, help, labels: ["table"] }, () =>
      quotas.tables.flatMap((table) => {
        const value = read(table);
        return value === undefined ? [] : [[[table.view.name], value] as const];
      }),
    );
  observe("quota_bytes", "the table's quota.maxBytes", ({ maxBytes }) => maxBytes);
  observe(
    "used_bytes",
    "bytes of the whole table that count against its quota; absent until this node has heard from every leader",
    ({ isSizeKnown, usedBytes }) => (isSizeKnown ? usedBytes : undefined),
  );
  observe("full", "1 while writes that grow the table are refused", ({ size }) => size && Number(size.isFull));
  observe(
    "evicting",
    "1 if the table has an eviction policy",
    ({ size, policy }) => size && Number(policy !== "noeviction"),
  );
  observe(
    "refused_writes_total",
    "writes that this node refused for the quota",
    ({ size, counts }) => size && counts.refusedWrites,
  );
  observe(
    "evicted_keys_total",
    "keys that this node evicted as a leader",
    ({ size, counts }) => size && counts.evictedKeys,
  );
  observe("quota_ops_per_second", "the table's quota.maxOpsPerSecond", ({ throttle }) => throttle?.limit);
  observe(
    "ops_total",
    "commands that this node counted against the quota",
    ({ throttle, counts }) => throttle && counts.opCount,
  );
  observe(
    "throttled_seconds_total",
    "time in which at least one client of this node waited for the quota",
    ({ throttle, counts }) => throttle && counts.throttledMs / 1000,
  );
}
