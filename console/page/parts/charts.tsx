/** The charts of a cluster, a node or a table. */

import type { History, TableView } from "../../api/views.ts";
import { formatBytes, formatCount, formatLatency, formatShare } from "../core/format.ts";
import { Chart } from "./chart.tsx";

export function Charts({ history, scope }: { history: History; scope: "cluster" | "node" | "table" }) {
  const { timesMs } = history;
  const where = scope === "cluster" ? "on live nodes" : "";
  const bytes = (title: string, values: History["diskBytes"]) => (
    <Chart
      title={title}
      timesMs={timesMs}
      series={[{ label: where, values, color: "teal" }]}
      format={formatBytes}
      scale="bytes"
    />
  );
  return (
    <div class={scope === "table" ? "charts three" : "charts four"}>
      <Chart
        title="Throughput"
        timesMs={timesMs}
        format={formatCount}
        scale="whole"
        series={[
          { label: "ops/s", values: history.opsPerSecond, color: "accent" },
          { label: "errors/s", values: history.errorsPerSecond, color: "error" },
        ]}
      />
      <Chart
        title={scope === "node" ? "Latency of its clients" : "Latency"}
        timesMs={timesMs}
        format={formatLatency}
        // Explain a missing latency. Nodes that report an error rate also report latency,
        // so with an error rate the cause is "No commands".
        whenNull={(index) => (history.errorsPerSecond[index] === null ? undefined : "No commands")}
        series={[
          { label: "p99", values: history.p99Ms, color: "violet" },
          { label: "p50", values: history.p50Ms, color: "muted" },
        ]}
      />
      {scope !== "table" && bytes("Memory", history.memoryBytes)}
      {bytes(scope === "table" ? "Size" : "Disk", history.diskBytes)}
    </div>
  );
}

export function UsageCharts({ view: { history, lookupsPerSecond } }: { view: TableView }) {
  const { timesMs } = history;
  const isReported = lookupsPerSecond !== null;
  return (
    <div class="charts three">
      <Chart
        title="Clients"
        timesMs={timesMs}
        format={formatCount}
        scale="whole"
        series={[{ label: "connected", values: history.clients, color: "accent" }]}
      />
      <Chart
        title="Hit rate"
        timesMs={timesMs}
        format={formatShare}
        scale="share"
        whenNull={() => (isReported ? "No reads" : undefined)}
        series={[{ label: "of key lookups", values: history.hitShare, color: "violet" }]}
      />
      <Chart
        title="Evictions"
        timesMs={timesMs}
        format={formatCount}
        scale="whole"
        // Show "Measuring…" if there is no previous sample, because a rate needs two.
        // `diskBytes` is tested only because every sample has that field.
        whenNull={(index) => (typeof history.diskBytes[index - 1] === "number" ? undefined : "Measuring…")}
        series={[{ label: "keys/s", values: history.evictionsPerSecond, color: "teal" }]}
      />
    </div>
  );
}
