/** The row of charts of a cluster or a table. */

import type { History } from "../../api/views.ts";
import { formatBytes, formatCount, formatLatency } from "../core/format.ts";
import { Chart } from "./chart.tsx";

export function Charts({ history, scope }: { history: History; scope: "cluster" | "table" }) {
  const { timesMs } = history;
  const bytes = (title: string, label: string, values: History["diskBytes"]) => (
    <Chart title={title} timesMs={timesMs} series={[{ label, values, color: "teal" }]} format={formatBytes} isBytes />
  );
  return (
    <div class={`charts of-${scope}`}>
      <Chart
        title="Throughput"
        timesMs={timesMs}
        format={formatCount}
        series={[
          { label: "ops/s", values: history.opsPerSecond, color: "accent" },
          { label: "errors/s", values: history.errorsPerSecond, color: "error" },
        ]}
      />
      <Chart
        title="Latency"
        timesMs={timesMs}
        format={formatLatency}
        series={[
          { label: "p99", values: history.p99Ms, color: "violet" },
          { label: "p50", values: history.p50Ms, color: "muted" },
        ]}
      />
      {scope === "cluster" && bytes("Memory", "on all nodes", history.memoryBytes)}
      {scope === "cluster" ? bytes("Disk", "on all nodes", history.diskBytes) : bytes("Size", "", history.diskBytes)}
    </div>
  );
}
