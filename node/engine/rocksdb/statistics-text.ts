/**
 * Reads RocksDB's compactions and stalls from the text of two properties. RocksDB keeps these figures in any case, whereas its
 * Statistics object would cost every read. What the text lacks counts as 0. Pure.
 *
 *   Priority  Files  Size     Score … Comp(sec) … Comp(cnt) …     cfstats; `High` is the thread that flushes memtables
 *    Low      0/0    0.00 KB  0.0   …      0.02 …         1 …
 *   Write Stall (count): … total-delays: 0, total-stops: 1
 *   Cumulative stall: 00:00:0.022 H:M:S, 2.7 percent               dbstats
 */

import type { StoreStatistics } from "../store/statistics.ts";

export function parseStatistics(cfStats: string, dbStats: string): Omit<StoreStatistics, "pendingCompactionBytes"> {
  const columns = /^Priority .*/m.exec(cfStats)?.[0].trim().split(/\s+/) ?? [];
  const rows = [...cfStats.matchAll(/^ *(?:Bottom|Low|User) .*/gm)].map(([row]) => row.trim().split(/\s+/));
  // A size and its unit are two words, so columns are counted from the right.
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
