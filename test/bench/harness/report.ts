/** Formats the common parts of benchmark reports: the description of the machine, and the table that compares servers. */

import { cpus, loadavg, release, totalmem } from "node:os";
import { readVolumeVariable } from "../../support/cloud/volume.ts";
import type { Measured } from "./side-by-side.ts";
import { formatSpread } from "./statistics.ts";

/** Returns one line with the date, the hardware, the software versions and the load average. */
export function describeMachine(): string {
  const [cpu] = cpus();
  const memory = Math.round(totalmem() / 2 ** 30);
  const day = new Date().toISOString().slice(0, 10);
  const volume = readVolumeVariable();
  const storage = volume ? `, servers on ${volume} volumes` : "";
  return `${day}: ${cpus().length} × ${cpu?.model.trim() ?? "unknown CPU"}, ${memory} GiB, Linux ${release()}, Node ${process.version}${storage}; load average at the end ${loadavg()[1]?.toFixed(1)}.`;
}

/** Formats a Markdown table with one row per load and server: rate, CPU, latency, and the ratios to the first server. */
export function formatTable(rows: readonly Measured[]): string {
  const head = [
    "| load | server | thousand/s | CPU s per million | p50 ms | p99 ms | p99.9 ms | rate ratio | CPU ratio | p99 ratio |",
    "|---|---|---|---|---|---|---|---|---|---|",
  ];
  const body = rows.map((row) => {
    const thousands = { ...row.requestsPerSecond };
    const scaled = { median: thousands.median / 1000, min: thousands.min / 1000, max: thousands.max / 1000 };
    const cells = [
      row.load.name,
      row.server,
      formatSpread(scaled, 0),
      formatSpread(row.cpuPerMillion, 1),
      row.p50Ms.median.toFixed(2),
      row.p99Ms.median.toFixed(2),
      row.p999Ms.median.toFixed(2),
      ...[row.rateRatio, row.cpuRatio, row.p99Ratio].map((ratio) =>
        row.server === rows[0]?.server ? "1" : formatSpread(ratio, 2),
      ),
    ];
    return `| ${cells.join(" | ")} |`;
  });
  return [...head, ...body].join("\n");
}
