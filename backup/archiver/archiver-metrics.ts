/**
 * The archiver's own metrics. The manager exports the metrics of the restorable window, so that they exist even while the
 * archiver is down.
 */

import type { Metrics } from "../../node/base/metrics.ts";
import type { Archiver } from "./archiver.ts";

export function observeArchiver(metrics: Metrics, archiver: Pick<Archiver, "uploadedBytes" | "backlogBytes">): void {
  metrics.observe(
    { name: "pika_archiver_uploaded_bytes_total", help: "compressed bytes written to the archive" },
    () => archiver.uploadedBytes,
  );
  metrics.observe(
    {
      name: "pika_archiver_backlog_bytes",
      help: "log that was fetched and is not stored yet; fetching pauses at 32 MiB",
    },
    () => archiver.backlogBytes,
  );
}
