/** Formats the operator benchmark's report: the measurements for each number of clusters, and the comparison with the targets. */

import { formatJudgement } from "../harness/judgement.ts";
import type { Footprint } from "./measured-operator.ts";
import type { OperatorRow } from "./scene.ts";

/** Returns a percentile of values that are sorted in ascending order. `share` is between 0 and 1. */
function percentile(values: readonly number[], share: number): number {
  return values[Math.min(values.length - 1, Math.floor(values.length * share))] ?? Number.NaN;
}

function memory({ rssMiB, peakMiB, heapUsedMiB }: Footprint): string {
  return `${rssMiB.toFixed(0)} MiB (heap in use ${heapUsedMiB.toFixed(0)}, at most ${peakMiB.toFixed(0)})`;
}

function latency(values: readonly number[]): string {
  const at = (share: number) => percentile(values, share).toFixed(0);
  return `${at(0.5)} / ${at(0.99)} ms of ${values.length}`;
}

const LINES: readonly (readonly [what: string, text: (row: OperatorRow) => string])[] = [
  ["objects in its caches", (row) => `${row.objects}`],
  ["created until all are Ready", (row) => `${row.createSeconds.toFixed(0)} s`],
  ["resident memory at rest", (row) => memory(row.atRest)],
  ["writes to the API at rest", (row) => `${row.restWrites} in ${row.restSeconds} s`],
  [
    "requests per minute at rest",
    (row) =>
      Object.entries(row.restRequestsPerMinute)
        .map(([verb, rate]) => `${rate.toFixed(0)} ${verb}`)
        .join(", ") || "none",
  ],
  ["calls of managers per minute at rest", (row) => row.restManagerCallsPerMinute.toFixed(0)],
  ["CPU at rest", (row) => `${row.restCpuPercent.toFixed(1)} % of a core`],
  ["edit → first child write, p50 / p99", (row) => latency(row.editMs)],
  [
    "storm: every cluster edited, 16 at once",
    (row) => `${row.stormSeconds.toFixed(1)} s, ${(row.stormEditMs.length / row.stormSeconds).toFixed(0)} edits/s`,
  ],
  ["in the storm, p50 / p99", (row) => latency(row.stormEditMs)],
  ["restart: caches synced", (row) => `${(row.syncMs / 1000).toFixed(1)} s`],
  ["restart: every cluster and table reconciled", (row) => `${(row.reconciledMs / 1000).toFixed(1)} s`],
  ["restart: writes to the API", (row) => `${row.restartWrites}`],
  ["restart: resident memory", (row) => memory(row.afterRestart)],
];

export function formatMeasured(rows: readonly OperatorRow[]): string {
  return [
    `| PikaClusters, each with a PikaTable | ${rows.map(({ clusters }) => clusters).join(" | ")} |`,
    `|---|${rows.map(() => "---|").join("")}`,
    ...LINES.map(([what, text]) => `| ${what} | ${rows.map(text).join(" | ")} |`),
  ].join("\n");
}

/** Compares the last row, which has the most clusters, with the floors and goals. */
export function judgeOperator(rows: readonly OperatorRow[]): string {
  const last = rows.at(-1);
  if (!last) return "";
  const mib = Math.max(last.atRest.rssMiB, last.afterRestart.rssMiB);
  const p99Ms = percentile(last.editMs, 0.99);
  const writes = last.restWrites + last.restartWrites;
  return formatJudgement([
    {
      what: `MiB with ${last.clusters} clusters`,
      value: mib,
      text: mib.toFixed(0),
      floor: 512,
      goal: 256,
      isCost: true,
    },
    { what: "writes at rest and after a restart", value: writes, text: `${writes}`, goal: 0, isCost: true },
    {
      what: "edit → first child write, p99 ms",
      value: p99Ms,
      text: p99Ms.toFixed(0),
      goal: 100,
      isCost: true,
    },
  ]);
}
