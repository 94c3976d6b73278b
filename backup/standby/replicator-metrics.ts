/** The replicator's own metrics. The manager exports the lag and the state, so that they exist even while the replicator is down. */

import type { Metrics } from "../../node/base/metrics.ts";
import type { StandbyReport } from "../../node/meta/api/standby-api.ts";

export function observeReplicator(
  metrics: Metrics,
  replicator: { readonly report: Pick<StandbyReport, "reachedMs" | "copy"> },
): void {
  metrics.observe(
    {
      name: "pika_replicator_reached_timestamp_seconds",
      help: "the source's moment that the standby has reached; 0 while there is none",
    },
    () => (replicator.report.reachedMs ?? 0) / 1000,
  );
  metrics.observe(
    { name: "pika_replicator_copy_bytes", help: "bytes that the running fill or repair has copied; 0 without one" },
    () => replicator.report.copy?.copiedBytes ?? 0,
  );
}
