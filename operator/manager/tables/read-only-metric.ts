/** Defines the metric of read-only tables. A writable table has no time series. */

import type { Metrics } from "../../../node/base/metrics.ts";
import type { ClusterState } from "../core/cluster-state.ts";

export function observeReadOnly(metrics: Metrics, current: () => ClusterState | undefined): void {
  metrics.observeEach(
    {
      name: "pika_manager_table_read_only",
      help: "For each table with readOnly: 1 once that is in force, and 0 before, while leading.",
      labels: ["table"],
    },
    () =>
      [...(current()?.tables.values() ?? [])]
        .filter(({ table }) => table.readOnly)
        .map(({ table, readOnlyConfirmed }) => [[table.name], readOnlyConfirmed ? 1 : 0]),
  );
}
