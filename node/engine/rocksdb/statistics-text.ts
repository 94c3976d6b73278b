/**
 * Parses the counts and durations of compactions and write stalls from RocksDB's text properties `cfstats` and `dbstats`. Pure.
 * RocksDB always collects these figures, whereas enabling its Statistics object would slow down every read.
 * A figure that is missing from the text counts as 0. The row `High` is ignored, because it counts memtable flushes.
 *
 *   cfstats  Priority  Files  Size     Score … Comp(sec) … Comp(cnt) …
 *             Low      0/0    0.00 KB  0.0   …      0.02 …         1 …
 *            Write Stall (count): … total-delays: 0, total-stops: 1
 *   dbstats  Cumulative stall: 00:00:0.022 H:M:S, 2.7 percent
 */

import type { StoreStatistics } from "../store/statistics.ts";

export function parseStatistics(cfStats: string, dbStats: string): Omit<StoreStatistics, "pendingCompactionBytes"> {
  const columns = /^Priority .*/m.exec(cfStats)?.[0].trim().split(/\s+/) ?? [];
  const rows = [...cfStats.matchAll(/^ *(?:Bottom|Low|User) .*/gm)].map(([row]) => row.trim().split(/\s+/));
  // Count the columns from the right. A size such as "0.00 KB" splits into two words, which shifts the later columns of its row.
  const sumOf = (column: string): number =>
    columns.includes(column)
      ? rows.reduce((sum, row) => sum + toNumber(row.at(columns.indexOf(column) - columns.length)), 0)
      : 0;
  const [, delays, stops] = /total-delays: (\d+), total-stops: (\d+)/.exec(cfStats) ?? [];
  const [, hours, minutes, seconds] = /^Cumulative stall: (\d+):(\d+):([\d.]+)/m.exec(dbStats) ?? [];
  return {
    compactionCount: sumOf("Comp(cnt)"),
    compactionMs: Math.round(1000 * sumOf("Comp(sec)")),
    stallCount: toNumber(delays) + toNumber(stops),
    stallMs: Math.round(1000 * (3600 * toNumber(hours) + 60 * toNumber(minutes) + toNumber(seconds))),
  };
}

function toNumber(text: string | undefined): number {
  return /^\d{1,15}(\.\d+)?$/.test(text ?? "") ? Number(text) : 0;
}
