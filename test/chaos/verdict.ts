/** What a run of faults comes to: a table with a row for each kind of fault, and what must not have happened. Pure. */

import { percentileOf } from "../bench/harness/statistics.ts";
import type { Fault } from "./faults.ts";
import { type Anomaly, describeErrors, findLongestPauseMs, type Operation } from "./history.ts";

/** One fault, from a whole cluster to a whole cluster. */
export interface Episode {
  readonly fault: Fault;
  /** The nodes whose clients are left out of errors and times. */
  readonly hit: readonly string[];
  readonly operations: readonly Operation[];
}

export interface Findings {
  readonly episodes: readonly Episode[];
  readonly anomalies: readonly Anomaly[];
  /** The lists whose writes wait for a follower. */
  readonly guardedKeys: readonly string[];
  /** The values in lost-writes files. */
  readonly setAside: ReadonlySet<number>;
}

export function findViolations({ episodes, anomalies, guardedKeys, setAside }: Findings): string[] {
  const faults = faultsOf(episodes);
  const explain = ({ kind, operation }: Anomaly) => {
    if (kind !== "lost") return kind;
    if (guardedKeys.includes(operation.key)) return "lost though it waited for followers";
    if (!faults.has(operation) || faults.get(operation)?.isLossless) return "lost though no node failed";
    return setAside.has(operation.value) ? undefined : "lost and in no lost-writes file";
  };
  return anomalies.flatMap((anomaly) => {
    const [why, during] = [explain(anomaly), faults.get(anomaly.operation)?.what ?? "no fault"];
    return why === undefined ? [] : [`${why} (${during}): ${JSON.stringify(anomaly.operation)}`];
  });
}

export function formatEpisodes({ episodes, anomalies }: Findings): string {
  const faults = faultsOf(episodes);
  const rows = [...Map.groupBy(episodes, ({ fault }) => fault)].map(([fault, its]) => {
    const seen = its.flatMap(seenByOthers);
    const pauseMs = Math.max(...its.map((episode) => findLongestPauseMs(seenByOthers(episode))));
    const timesMs = seen.map(({ sentMs, endedMs }) => endedMs - sentMs);
    const counts = ["lost", "doubled", "stale"].map(
      (wanted) => anomalies.filter(({ kind, operation }) => kind === wanted && faults.get(operation) === fault).length,
    );
    const times = [pauseMs, percentileOf(timesMs, 99)].map(Math.round);
    return [fault.what, its.length, seen.length, describeErrors(seen), ...times, ...counts].map(String);
  });
  const head = ["fault", "times", "commands", "errors", "longest pause ms", "p99 ms", "lost", "doubled", "stale"];
  const widths = head.map((title, column) => Math.max(title.length, ...rows.map((row) => row[column]?.length ?? 0)));
  const lines = [head, widths.map((width) => "-".repeat(width)), ...rows];
  return lines.map((row) => `| ${row.map((cell, at) => cell.padEnd(widths[at] ?? 0)).join(" | ")} |`).join("\n");
}

export function seenByOthers({ operations, hit }: Episode): Operation[] {
  return operations.filter(({ node }) => !hit.includes(node));
}

function faultsOf(episodes: readonly Episode[]): Map<Operation, Fault> {
  return new Map(
    episodes.flatMap(({ fault, operations }) => operations.map((operation) => [operation, fault] as const)),
  );
}
